package kv

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestNoFailover(t *testing.T) {
	for h2, want := range map[string]string{
		`{"vips":{"a":1},"failover":["a","b"]}`:                     "",
		`{"vips":{"b":1}}`:                                          "",
		`{"vips":{"a":1},"failover":[]}`:                            "h2 has another on_outage",
		`{"ineligible":{"down":["a"]},"failover":["b"]}`:            "h2 has another on_outage",
		`{"vips":{"a":1},"failover":["a"],"failover_off":"capped"}`: "h2: capped",
	} {
		s := keys{".members/h1": `{"vips":{"a":1},"failover":["a"]}@s1`, ".members/h2": h2 + "@s2"}.state()
		remarks := strings.Join(s.Remarks("a"), "; ")
		if want == "" {
			assert.NoError(t, s.NoFailover("a"), h2)
			assert.NotContains(t, remarks, "failover", h2)
			continue
		}
		assert.EqualError(t, s.NoFailover("a"), want, h2)
		assert.Contains(t, remarks, "failover acts as keep: "+want, h2)
	}
	assert.Empty(t, served.state().Remarks("a"), "nobody asks for the mode")
}

func TestAhead(t *testing.T) {
	for name, test := range map[string]struct {
		keys       keys
		gone, want string // want has the results for h1, h2 and h3
	}{
		"free":        {nil, "", "0 1 2"},
		"held":        {holding("h1", "", "a"), "", "2 0 1"},
		"one is gone": {nil, "h1", "0 0 1"},
		"drained":     {keys{".drain/h2": ""}, "", "0 2 1"},
		"pinned":      {keys{"a/pin": "h3"}, "", "1 1 0"},
	} {
		s, gone := merged(trio, test.keys).state(), func(node string) bool { return node == test.gone }
		assert.Equal(t, test.want, fmt.Sprint(s.Ahead("a", "h1", gone), s.Ahead("a", "h2", gone), s.Ahead("a", "h3", gone)), name)
	}
}
