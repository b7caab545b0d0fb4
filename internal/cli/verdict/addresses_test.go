package verdict

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
)

func TestRemoval(t *testing.T) {
	const (
		address     = "10.0.0.1"
		fit         = `"vips":{"10.0.0.1":100}`
		noInterface = `"ineligible":{"why":["10.0.0.1"]},"meanings":{"why":{"kind":"no-interface"}}`
		deadService = `"ineligible":{"why":["10.0.0.1"]},"meanings":{"why":{"kind":"not-passing"}}`
	)
	for name, tt := range map[string]struct {
		h1, h2  string
		lock    []string // its value and its session
		line    string
		refused bool
	}{
		"an agent serves it":        {fit, fit, []string{`{"state":"held","node":"h1","session":"s"}`, "s"}, "- 10.0.0.1, which h1 serves", true},
		"consul lock serves it":     {fit, fit, []string{"", "other"}, "- 10.0.0.1, which another program serves", true},
		"nobody serves it":          {deadService, deadService, []string{`{"state":"released","node":"h1"}`, ""}, "- 10.0.0.1", true},
		"its service has never run": {noInterface, deadService, nil, "- 10.0.0.1", true},
		"its interface has gone":    {noInterface, noInterface, []string{`{"state":"released","node":"h1"}`, ""}, "- 10.0.0.1", true},
		"a typo":                    {noInterface, noInterface, nil, "- 10.0.0.1", false},
	} {
		values := map[string][2]string{
			"p/.members/h1": {`{"node":"h1","session":"s",` + tt.h1 + "}", "s"},
			"p/.members/h2": {`{"node":"h2","session":"t",` + tt.h2 + "}", "t"},
		}
		if tt.lock != nil {
			values["p/"+address+"/.lock"] = [2]string(tt.lock)
		}
		keys := fixture.KeysWith(values)
		unnamed := []Removal{NewRemoval(keys, address, false)}
		assert.Equal(t, []string{tt.line}, Lines(nil, unnamed), name)
		_, refused := Unasked(unnamed)
		assert.Equal(t, tt.refused, refused, name)
		_, refused = Unasked([]Removal{NewRemoval(keys, address, true)})
		assert.False(t, refused, "%s, with -remove", name)
	}
}

func TestRefusalNamesEachOption(t *testing.T) {
	refusal, _ := Unasked([]Removal{{Address: "10.0.0.1"}, {Address: "10.0.0.2", Allowed: true}, {Address: "10.0.0.3"}})
	assert.EqualError(t, refusal, "- the new configuration lacks 10.0.0.1, 10.0.0.3.\n  If that is no mistake, add -remove=10.0.0.1 -remove=10.0.0.3")
}
