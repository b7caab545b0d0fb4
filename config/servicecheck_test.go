package config

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/hcl/v2/gohcl"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func checkKeys() (names []string) {
	schema, _ := gohcl.ImpliedBodySchema(rawCheck{})
	for _, a := range schema.Attributes {
		names = append(names, a.Name)
	}
	return names
}

func TestEveryKeyOfACheckIsDocumented(t *testing.T) {
	page, err := os.ReadFile("../docs/reference/configuration.md")
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(page), "\n## `check ")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, key := range checkKeys() {
		assert.True(t, strings.Contains(section, "\n| `"+key+"` |"), "%s is missing from the table of check in configuration.md", key)
	}
}

// A key that a check accepts and ignores would verify less than the block says.
func TestACheckRefusesTheKeysOfOtherKinds(t *testing.T) {
	applies := []string{"tcp", "interval", "timeout", "rise", "fall"}
	for _, key := range checkKeys() {
		if slices.Contains(applies, key) {
			continue
		}
		_, err := LoadText("test.hcl", fmt.Appendf(nil, "vip \"10.77.0.100\" {}\ncheck \"a\" {\ntcp = \"127.0.0.1:80\"\n%s = \"x\"\n}", key))
		assert.Regexp(t, "applies only to a check with (http|command)|already sets", fmt.Sprint(err), "%s is missing from onlyWith or from oneTarget", key)
	}
}

func TestTimesOfACheck(t *testing.T) {
	const ms, http, tcp = time.Millisecond, `http = "http://127.0.0.1/"`, `tcp = "127.0.0.1:80"`
	type times struct {
		interval, timeout, retry time.Duration
		rise, fall               int
	}
	for keys, want := range map[string]times{
		http:                                    {time.Second, 1500 * ms, 20 * ms, 1, 1},
		http + `; interval = null; fall = null`: {time.Second, 1500 * ms, 20 * ms, 1, 1},
		http + `; timeout = "2s"`:               {time.Second, 2 * time.Second, 20 * ms, 1, 1},
		http + `; rise = 3`:                     {time.Second, 1500 * ms, 20 * ms, 3, 1},
		http + `; interval = "300ms"`:           {300 * ms, 900 * ms, 0, 3, 2},
		http + `; fall = 1`:                     {time.Second, 900 * ms, 0, 3, 1},
		tcp:                                     {time.Second, 900 * ms, 0, 3, 2},
		tcp + `; interval = "200ms"`:            {200 * ms, 900 * ms, 0, 3, 2},
		tcp + `; timeout = "200ms"`:             {time.Second, 200 * ms, 0, 3, 2},
		`service = "web"`:                       {time.Second, 900 * ms, 0, 1, 1},
		`command = ["true"]`:                    {time.Second, 900 * ms, 0, 3, 2},
	} {
		cfg, err := LoadText("test.hcl", fmt.Appendf(nil, "vip \"10.77.0.100\" {}\ncheck \"a\" {\n%s\n}", strings.ReplaceAll(keys, ";", "\n")))
		require.NoError(t, err)
		c := cfg.Checks[0]
		assert.Equal(t, want, times{c.Interval, c.Timeout, c.Retry, c.Rise, c.Fall}, keys)
	}
}
