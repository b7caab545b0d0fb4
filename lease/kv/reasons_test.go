package kv

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestReasons(t *testing.T) {
	s := keys{".members/h1": `{"vips":{},"ineligible":{"y":["a"],"x":["a","b"]}}@s1`}.state()
	require.Equal(t, "y", s.WhyIneligible("a", "h1"), "always the same of two")
	require.Equal(t, "x", s.WhyIneligible("b", "h1"))
	require.Empty(t, s.WhyIneligible("c", "h1")+s.WhyUnfit("a", "h1")+s.WhyIneligible("a", "h2"))
}

// TestReasonsOfManyLocks has a member give a reason for as many locks as Consul allows. To look
// through the list for each lock would take half a minute; this takes milliseconds.
func TestReasonsOfManyLocks(t *testing.T) {
	var list strings.Builder
	for i := range 50000 {
		fmt.Fprintf(&list, `"b%d",`, i)
	}
	s := keys{".members/h1": `{"vips":{},"ineligible":{"x":[` + list.String() + `"a"]}}@s1`}.state()
	names := s.Names()
	began, given := time.Now(), map[string]int{}
	for range 10 {
		for _, name := range names {
			given[s.WhyIneligible(name, "h1")]++ // an assertion would take longer than the look
		}
	}
	require.Less(t, time.Since(began), 10*time.Second)
	require.Equal(t, map[string]int{"x": 10 * len(names)}, given)
}
