package kv

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// member is the key of a member with the group "web" of a, b and c, and these priorities.
func member(node string, vips map[string]int) keys {
	return defining(node, vips, map[string][]string{"web": {"a", "b", "c"}})
}

func defining(node string, vips map[string]int, groups map[string][]string) keys {
	return keys{".members/" + node: string(Member{VIPs: ranks(vips), Groups: groups}.Encode()) + "@s-" + node}
}

// ranks reads the numbers that a member key has for its locks.
func ranks(numbers map[string]int) map[string]Rank {
	all := map[string]Rank{}
	for name, number := range numbers {
		all[name] = rankOf(number)
	}
	return all
}

func abc(priority int) map[string]int {
	return map[string]int{"a": priority, "b": priority, "c": priority}
}

// holding has the locks that node serves, and has got from another node.
func holding(node, from string, locks ...string) keys {
	k := keys{}
	for _, lock := range locks {
		r := Record{State: RecordHeld, Node: node, Session: "s-" + node, Moved: &Moved{From: from}}
		k[lock+"/.lock"] = string(r.Encode()) + "@s-" + node
	}
	return k
}

func merged(all ...keys) keys {
	k := keys{}
	for _, more := range all {
		maps.Copy(k, more)
	}
	return k
}

var (
	// trio are three members, which prefer h1, h2 and h3 in this order.
	trio     = merged(member("h1", abc(1)), member("h2", abc(2)), member("h3", abc(3)))
	noGroups = map[string][]string{}
)

func TestDisagreement(t *testing.T) {
	down := Member{Ineligible: map[string][]string{"down": {"b"}}, Groups: noGroups}
	for want, h2 := range map[string]keys{
		"":                       defining("h2", abc(1), map[string][]string{"web": {"c", "a", "b", "a"}}),
		" without its addresses": defining("h2", map[string]int{"x": 1}, noGroups),
		" empty":                 defining("h2", nil, map[string][]string{"web": nil, "": {"x"}}),

		"h2 has a in no group":                     defining("h2", abc(1), noGroups),
		"h2 has b in no group":                     {".members/h2": string(down.Encode()) + "@s-h2"},
		"h2 has c in group db":                     defining("h2", nil, map[string][]string{"db": {"c"}}),
		"h1 and h2 have different addresses in it": defining("h2", nil, map[string][]string{"web": {"a", "b"}}),
	} {
		s := merged(member("h1", abc(1)), h2).state()
		g, ok := s.Group("web")
		require.True(t, ok, want)
		assert.Equal(t, []string{"a", "b", "c"}, g.Locks, want)
		if want == "" || strings.HasPrefix(want, " ") {
			assert.Empty(t, g.Disagreement, want)
			assert.Equal(t, g.Locks, s.Together("b"), want)
			continue
		}
		assert.Equal(t, want, g.Disagreement)
		assert.Equal(t, []string{"b"}, s.Together("b"), want)
		assert.Contains(t, s.Remarks("a"), "members disagree about group web: "+want)
	}
}

func TestGroupsSpreadLikeLocks(t *testing.T) {
	vips, groups := map[string]int{}, map[string][]string{}
	for g := range 6 {
		for i := range g + 1 {
			lock := fmt.Sprintf("10.77.%d.%d", g, i+1)
			vips[lock], groups[fmt.Sprint("g", g)] = 100, append(groups[fmt.Sprint("g", g)], lock)
		}
	}
	s := merged(defining("h1", vips, groups), defining("h2", vips, groups), defining("h3", vips, groups)).state()
	load := map[string]int{}
	for _, g := range s.Groups() {
		first, _ := s.BestPlaced(g.Locks[0], "")
		load[first.Node]++
		for _, lock := range g.Locks {
			assert.Zero(t, s.Position(lock, first.Node), lock)
		}
	}
	assert.Equal(t, map[string]int{"h1": 2, "h2": 2, "h3": 2}, load)
}

func TestLineForALockOfAGroup(t *testing.T) {
	noC := func(node string, p int) keys { return member(node, map[string]int{"a": p, "b": p}) }
	for name, test := range map[string]struct {
		keys keys
		lock string
		want string
	}{
		"by priority":                 {nil, "c", "h1 h2 h3"},
		"the holder first":            {holding("h3", "", "a"), "c", "h3 h1 h2"},
		"the holder of the most":      {merged(holding("h2", "", "a"), holding("h3", "", "b", "c")), "a", "h3 h2 h1"},
		"the holder of the lowest":    {merged(holding("h3", "", "a"), holding("h2", "", "b")), "c", "h3 h2 h1"},
		"all addresses first":         {noC("h1", 1), "a", "h2 h3 h1"},
		"also before the holder":      {merged(noC("h1", 1), holding("h1", "", "b")), "a", "h2 h3 h1"},
		"only those that contend":     {noC("h1", 1), "c", "h2 h3"},
		"a link that is down for all": {merged(noC("h1", 1), noC("h2", 2), noC("h3", 3)), "a", "h1 h2 h3"},
		"fit before complete":         {merged(member("h1", abc(1+faultyWeight)), noC("h2", 2)), "a", "h3 h2 h1"},
		"a drained holder":            {merged(holding("h3", "", "a"), keys{".drain/h3": ""}), "c", "h1 h2"},
		"the pin of another lock":     {keys{"a/pin": "h3"}, "c", "h3"},
		"its own pin":                 {keys{"a/pin": "h3", "c/pin": "h2"}, "c", "h2"},
		"the lowest pin":              {keys{"a/pin": "h3", "c/pin": "h2"}, "b", "h3"},
		"another lock for nobody":     {keys{"a/pin": "-"}, "c", "h1 h2 h3"},
	} {
		var got []string
		for c := range merged(trio, test.keys).state().Line(test.lock, "") {
			got = append(got, c.Node)
		}
		assert.Equal(t, test.want, strings.Join(got, " "), name)
	}
}

func TestTransferOfALockOfAGroup(t *testing.T) {
	const preempt = 10 * time.Second
	lacksC := member("h2", map[string]int{"a": 2, "b": 2})
	tries := keys{"c/.lock": `{"state":"held","node":"h1","session":"s-h1","before":[{}],"moved":{"from":"h2"}}@s-h1`}
	onlyC := merged(member("h3", map[string]int{"c": 3}), holding("h3", "", "c"))
	flaps := keys{".members/h2": `{"vips":{"a":1003,"b":1003,"c":1003},"flapping":["a","b","c"],"groups":{"web":["a","b","c"]}}@s-h2`}
	for name, test := range map[string]struct {
		keys    keys // in addition to b on h2
		preempt time.Duration
		to      string
		reason  error
		delay   time.Duration
	}{
		"together":                     {keys: holding("h2", "", "a", "c")},
		"one is held by consul lock":   {keys: merged(holding("h2", "", "c"), keys{"a/.lock": "@other"})},
		"one is pinned to nobody":      {keys: keys{"a/pin": "-"}},
		"the smaller part waits":       {holding("h3", "h2", "a", "c"), 0, "h3", ErrApart, gatherDelay},
		"the larger part stays":        {keys: merged(holding("h3", "", "a"), holding("h2", "", "c"))},
		"one has lost its link":        {merged(lacksC, holding("h3", "h2", "c")), 0, "h3", errPartial, 0},
		"one was never here":           {merged(lacksC, holding("h3", "h1", "c")), 0, "h3", errPartial, gatherDelay},
		"another could serve all":      {merged(lacksC, onlyC), 0, "h1", errPartial, gatherDelay},
		"nobody serves the other":      {keys: lacksC, preempt: preempt},
		"another only tries it":        {keys: merged(lacksC, tries), preempt: preempt},
		"another serves a part":        {merged(lacksC, holding("h1", "", "a")), 0, "h1", errPartial, gatherDelay},
		"nobody is to serve the other": {merged(lacksC, keys{"c/pin": "-"}), 0, "h1", errPartial, gatherDelay},
		"one was stolen":               {merged(member("h2", abc(2+lastWeight)), holding("h2", "", "a"), holding("h3", "h2", "c")), 0, "h3", ErrApart, 0},
		"penalized, but together":      {keys: member("h2", abc(2+lastWeight)), preempt: preempt},
		"flapping, and the rest comes": {merged(flaps, holding("h3", "h2", "a", "c")), 0, "h3", ErrApart, gatherDelay},
		"not fit":                      {member("h2", abc(2+faultyWeight)), 0, "h1", ErrUnfit, 0},
		"another lock is pinned":       {keys{"c/pin": "h3"}, 0, "h3", ErrPinned, 0},
		"another lock is to go":        {merged(holding("h2", "", "a"), keys{"a/release": "h2"}), 0, "h1", ErrRequested, 0},
		"another lock is to move":      {merged(holding("h2", "", "a"), keys{"a/release": "h2 to h3"}), 0, "h3", ErrMoved, 0},
		"a request for a free lock":    {keys: keys{"a/release": "h2"}},
		"preempted":                    {nil, preempt, "h1", ErrPreempted, preempt},
		"a part is preempted already":  {merged(holding("h1", "h2", "a"), holding("h2", "", "c")), preempt, "h1", ErrPreempted, gatherDelay / 2},
		"gathers before preemption":    {holding("h3", "", "a"), preempt, "h3", ErrApart, gatherDelay},
		"members disagree":             {keys: merged(holding("h3", "", "a", "c"), defining("h1", abc(1), nil))},
		"disagree, better priority":    {defining("h1", abc(1), noGroups), preempt, "h1", ErrPreempted, preempt},
	} {
		got := merged(trio, holding("h2", "", "b"), test.keys).state().Transfer("b", "h2", test.preempt)
		assert.Equal(t, fmt.Sprint(test.to, test.reason, test.delay), fmt.Sprint(got.To.Node, got.Reason, got.Delay), name)
	}
}

// The drained h1 holds a and b. The result names the successor of each.
func TestDrainKeepsAGroupWhole(t *testing.T) {
	type vips = map[string]int
	const unfit = 1 + faultyWeight
	for name, test := range map[string]struct {
		keys keys
		want [2]string
	}{
		"the standby can take all":      {member("h2", abc(2)), [2]string{"h2", "h2"}},
		"it lacks one":                  {keys: member("h2", vips{"a": 2, "c": 2})},
		"it is unfit for one":           {keys: member("h2", vips{"a": 2, "b": unfit, "c": 2})},
		"it lacks one that is not here": {member("h2", vips{"a": 2, "b": 2}), [2]string{"h2", "h2"}},
		"each standby lacks another":    {keys: merged(member("h2", vips{"a": 2, "c": 2}), member("h3", vips{"b": 3, "c": 3}))},
		"only the second can take both": {merged(member("h2", vips{"a": 2, "c": 2}), member("h3", vips{"a": 3, "b": 3})), [2]string{"h3", "h3"}},
		"both are unfit":                {merged(member("h1", abc(unfit)), member("h2", abc(unfit))), [2]string{"h2", "h2"}},
		"the owner is less fit for one": {merged(member("h1", vips{"a": unfit, "b": 1}), member("h2", vips{"a": 2})), [2]string{"h2", ""}},
	} {
		s := merged(member("h1", abc(1)), holding("h1", "", "a", "b"), keys{".drain/h1": ""}, test.keys).state()
		assert.Equal(t, test.want, [2]string{s.Transfer("a", "h1", 0).To.Node, s.Transfer("b", "h1", 0).To.Node}, name)
	}
}

// A rolling change of a group must not scatter it among equals, only to gather it again.
func TestDisagreementPreemptsNothingAmongEquals(t *testing.T) {
	s := merged(member("h1", abc(1)), member("h2", abc(1)), defining("h3", abc(1), noGroups), holding("h1", "", "a", "b", "c")).state()
	for _, lock := range []string{"a", "b", "c"} {
		assert.NoError(t, s.Transfer(lock, "h1", time.Second).Reason, lock)
	}
}

// From any placement and any fitness of the members, the locks stop moving. The group is then together if one member is fit
// for all of it.
func TestGroupsComeToRest(t *testing.T) {
	locks := []string{"a", "b", "c"}
	for seed := range uint64(1000) {
		r := rand.New(rand.NewPCG(seed, 0))
		k, whole := keys{}, false
		for _, node := range threeNodes {
			vips, priority, flaws := map[string]int{}, r.IntN(2)+lastWeight*btoi(r.IntN(5) == 0), 0
			for _, lock := range locks {
				tierReason := max(r.IntN(6)-3, 0) // 1: unfit, 2: ineligible
				flaws += tierReason
				if tierReason < 2 {
					vips[lock] = priority + tierReason*faultyWeight
				}
			}
			k, whole = merged(k, member(node, vips)), whole || flaws == 0
		}
		for _, lock := range locks {
			if nodes := k.state().Contenders(lock); len(nodes) > 0 {
				k = merged(k, holding(nodes[r.IntN(len(nodes))], "", lock))
			}
		}
		preempt := time.Duration(r.IntN(2)) * time.Minute
		for moves := 0; ; moves++ {
			s := k.state()
			r.Shuffle(len(locks), func(i, j int) { locks[i], locks[j] = locks[j], locks[i] })
			next := func(lock string) Transfer { return s.Transfer(lock, s.ServedBy(lock), preempt) }
			due := slices.DeleteFunc(slices.Clone(locks), func(lock string) bool { return next(lock).Reason == nil })
			if len(due) == 0 {
				require.False(t, whole && len(s.Owners(s.Groups()[0])) != 1, "seed %d: apart: %v", seed, k)
				break
			}
			require.Less(t, moves, 12, "seed %d: moves without an end: %v", seed, k)
			first := slices.MinFunc(due, func(a, b string) int { return cmp.Compare(next(a).Delay, next(b).Delay) })
			k = merged(k, holding(next(first).To.Node, s.ServedBy(first), first))
		}
	}
}

func TestRemarksOnAGroup(t *testing.T) {
	s := merged(trio, holding("h1", "", "a"), holding("h2", "", "b"), keys{"a/pin": "h1", "b/pin": "h2", "c/pin": "-"}).state()
	assert.Equal(t, []string{
		"pinned to h1", "group web is apart, on h1, h2", "group web is served without c", "the pins of group web contradict each other: h1, h2",
	}, s.Remarks("a"))
	assert.Empty(t, merged(trio, holding("h1", "", "a", "b", "c")).state().Remarks("a"))
}

func TestNewsOfALockConcernsItsGroup(t *testing.T) {
	assert.Equal(t, News{Locks: []string{"a", "b", "c"}}, merged(trio, keys{"a/pin": "h1", "b/pin": "h1"}).state().Since(trio.state()))
}
