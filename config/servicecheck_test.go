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
		_, err := Parse("test.hcl", fmt.Appendf(nil, "vip \"10.77.0.100\" {}\ncheck \"a\" {\ntcp = \"127.0.0.1:80\"\n%s = \"x\"\n}", key))
		assert.Regexp(t, "applies only to a check with http|already sets", fmt.Sprint(err), "%s is missing from httpOnly or from oneTarget", key)
	}
}

func TestTimeoutOfACheck(t *testing.T) {
	for timeout, want := range map[string]time.Duration{`null`: 100 * time.Millisecond, `"200ms"`: 200 * time.Millisecond, `"2s"`: 2 * time.Second} {
		cfg, err := Parse("test.hcl", fmt.Appendf(nil, "vip \"10.77.0.100\" {}\ncheck \"a\" {\ntcp = \"127.0.0.1:80\"\ninterval = \"200ms\"\ntimeout = %s\n}", timeout))
		require.NoError(t, err)
		assert.Equal(t, want, cfg.Checks[0].Timeout)
		assert.Equal(t, 200*time.Millisecond, cfg.Checks[0].Interval)
	}
}
