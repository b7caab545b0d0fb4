package kv

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestMemberAsJSON(t *testing.T) {
	for name, test := range map[string]struct {
		member Member
		json   string
	}{
		"plain": {
			Member{Node: "h1", Session: "s1", VIPs: map[string]Rank{"a": {Priority: 100}}, Version: "v"},
			`{"node":"h1","session":"s1","vips":{"a":100},"version":"v"}`,
		},
		"ineligible": {
			Member{Node: "h1", Session: "s1", VIPs: map[string]Rank{}, Ineligible: map[string][]string{"no": {"a"}}},
			`{"node":"h1","session":"s1","vips":{},"ineligible":{"no":["a"]}}`,
		},
		"not fit": {
			Member{Node: "h1", Session: "s1", VIPs: map[string]Rank{"a": {Priority: 100, Faulty: true}}, Unfit: map[string][]string{"no disk": {"a"}}},
			`{"node":"h1","session":"s1","vips":{"a":2102},"unfit":{"no disk":["a"]}}`,
		},
		"failing": {
			Member{Node: "h1", Session: "s1", VIPs: map[string]Rank{"a": {Priority: 100}}, Failing: map[string][]string{"hook x: status 429": {"a"}}},
			`{"node":"h1","session":"s1","vips":{"a":100},"failing":{"hook x: status 429":["a"]}}`,
		},
		"described": {
			Member{Node: "h1", Session: "s1", VIPs: map[string]Rank{"a": {Priority: 100}}, Links: []DescribedLink{{Interface: "eth0", MACs: []string{"02:00:00:00:00:01"}}}},
			`{"node":"h1","session":"s1","vips":{"a":100},"links":[{"interface":"eth0","macs":["02:00:00:00:00:01"]}]}`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			assert.JSONEq(t, test.json, string(test.member.Encode()))
			var m Member
			require.NoError(t, json.Unmarshal([]byte(test.json), &m))
			assert.Equal(t, test.member, m)
			assert.True(t, m.Same(test.member))
			other := m
			other.MaxARPRate = 15
			assert.False(t, m.Same(other))
		})
	}
	var m Member
	for _, value := range []string{"", "[]", "7", `{"vips":7}`, `{"node":"h1"`} {
		require.Error(t, json.Unmarshal([]byte(value), &m), value)
	}
}

// A member key without a description must decode to what was written. Otherwise the member would rewrite its key for ever.
func TestMemberDescribesNothing(t *testing.T) {
	owner := Description{Links: []DescribedLink{}}
	written := Member{Node: "h1", Session: "s1", VIPs: map[string]Rank{"a": {Priority: 100}}, Description: owner}
	var read Member
	require.NoError(t, json.Unmarshal(written.Encode(), &read))
	assert.True(t, read.Same(written))
}

// An unfit member ranks behind all fit ones, even those with a penalty.
func TestUnfit(t *testing.T) {
	for _, priority := range []int{0, 100, MaxPriority} {
		for _, last := range []bool{false, true} {
			fit := Member{VIPs: map[string]Rank{"a": {Priority: MaxPriority}}}
			fit.RankLast()
			m := Member{VIPs: map[string]Rank{"a": {Priority: priority}}, Unfit: map[string][]string{}}
			assert.False(t, m.IsUnfit("a"))
			m.MarkUnfit("a", "no disk")
			if last {
				m.RankLast()
			}
			assert.True(t, m.IsUnfit("a"))
			assert.False(t, fit.IsUnfit("a"))
			assert.Positive(t, m.VIPs["a"].Compare(fit.VIPs["a"]))
			assert.Equal(t, Rank{Priority: priority, Last: last, Faulty: true}, m.VIPs["a"])
			assert.Equal(t, map[string][]string{"no disk": {"a"}}, m.Unfit)
		}
	}
}

// A member that ranks last comes after every other one.
func TestRankLast(t *testing.T) {
	for _, priority := range []int{0, 100, MaxPriority} {
		m := Member{VIPs: map[string]Rank{"a": {Priority: priority}}}
		m.RankLast()
		assert.Equal(t, Rank{Priority: priority, Last: true}, m.VIPs["a"])
	}
	served := served.with(keys{".members/h2": `{"vips":{"a":1002}}@s2`}).state()
	assert.Equal(t, "members: h1 (owner), h2 (ranks last: its host did not answer)", served.ContendersText("a"))
	to, ok := served.Successor("a", "h1")
	assert.True(t, ok)
	assert.Equal(t, "h2", to.Node, "it is a successor all the same")
}

func TestAFlappingMemberStaysFit(t *testing.T) {
	for _, priority := range []int{0, 100, MaxPriority} {
		m := Member{VIPs: map[string]Rank{"a": {Priority: priority}, "b": {Priority: priority}}}
		m.MarkFlapping("a")
		assert.Equal(t, Member{VIPs: map[string]Rank{"a": {Priority: priority, Last: true}, "b": {Priority: priority}}, Flapping: []string{"a"}}, m)
		m.RankLast()
		assert.Equal(t, m.VIPs["b"], m.VIPs["a"], "two reasons to rank last do not add up")
		assert.False(t, m.IsUnfit("a"))
	}
	served := served.with(keys{".members/h2": `{"vips":{"a":1002},"flapping":["a"]}@s2`}).state()
	assert.Equal(t, "members: h1 (owner), h2 (flapping)", served.ContendersText("a"))
}
