package kv

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// keys is a State as text: the value of each key below "p", with "@session" at its
// end where it has a session.
type keys map[string]string

func (k keys) state() *State {
	var pairs api.KVPairs
	for key, value := range k {
		p := &api.KVPair{Key: "p/" + key, ModifyIndex: 5, Value: []byte(value)}
		if value, session, ok := cutSession(value); ok {
			p.Value, p.Session = []byte(value), session
		}
		pairs = append(pairs, p)
	}
	return newState(NewKeys("p"), pairs, 10)
}

func cutSession(s string) (value, session string, ok bool) {
	for i := len(s) - 1; i >= 0; i-- {
		if s[i] == '@' {
			return s[:i], s[i+1:], true
		}
	}
	return s, "", false
}

// with returns the keys with others added.
func (k keys) with(more keys) keys {
	all := keys{}
	maps.Copy(all, k)
	maps.Copy(all, more)
	return all
}

// served is h1 holding a, and h2 standing by.
var served = keys{
	"a/.lock":     `{"state":"held","node":"h1","session":"s1"}@s1`,
	".members/h1": `{"vips":{"a":100}}@s1`,
	".members/h2": `{"vips":{"a":100}}@s2`,
}

func TestTransfer(t *testing.T) {
	for name, test := range map[string]struct {
		keys    keys
		preempt time.Duration
		reason  error
		to      string
		delay   time.Duration
		request uint64
	}{
		"stays":               {keys: served},
		"released on request": {keys: served.with(keys{"a/release": "h1"}), reason: ErrRequested, to: "h2", request: 5},
		"released on request, without a successor":   {keys: served.with(keys{"a/release": "h1", ".drain/h2": ""}), reason: ErrRequested, request: 5},
		"a request that names another node":          {keys: served.with(keys{"a/release": "h2"})},
		"pinned to another node":                     {keys: served.with(keys{"a/pin": "h2"}), reason: ErrPinned, to: "h2"},
		"pinned to a node that is not there":         {keys: served.with(keys{"a/pin": "h3"})},
		"pinned to a drained node":                   {keys: served.with(keys{"a/pin": "h2", ".drain/h2": ""})},
		"pinned to its owner, which is drained":      {keys: served.with(keys{"a/pin": "h1", ".drain/h1": ""})},
		"drained":                                    {keys: served.with(keys{".drain/h1": ""}), reason: ErrDrained, to: "h2"},
		"drained, and only the owner is fit":         {keys: served.with(keys{".drain/h1": "", ".members/h2": `{"vips":{"a":2102}}@s2`})},
		"drained, and nobody is fit":                 {keys: served.with(keys{".drain/h1": "", ".members/h1": `{"vips":{"a":2102}}@s1`, ".members/h2": `{"vips":{"a":2102}}@s2`}), reason: ErrDrained, to: "h2"},
		"to be released, and only the owner is fit":  {keys: served.with(keys{"a/release": "h1", ".members/h2": `{"vips":{"a":2102}}@s2`})},
		"to be moved to a member that is not fit":    {keys: served.with(keys{"a/release": "h1 to h2", ".members/h2": `{"vips":{"a":2102}}@s2`})},
		"all drained":                                {keys: served.with(keys{".drain/h1": "", ".drain/h2": ""})},
		"not fit":                                    {keys: served.with(keys{".members/h1": `{"vips":{"a":2102}}@s1`}), reason: ErrUnfit, to: "h2"},
		"not fit, and neither is anybody else":       {keys: served.with(keys{".members/h1": `{"vips":{"a":2102}}@s1`, ".members/h2": `{"vips":{"a":2102}}@s2`})},
		"not fit, and the other one is drained":      {keys: served.with(keys{".members/h1": `{"vips":{"a":2102}}@s1`, ".drain/h2": ""})},
		"not fit, but pinned":                        {keys: served.with(keys{".members/h1": `{"vips":{"a":2102}}@s1`, "a/pin": "h1"})},
		"not fit, and the other one ranks last":      {keys: served.with(keys{".members/h1": `{"vips":{"a":2102}}@s1`, ".members/h2": `{"vips":{"a":1101}}@s2`}), reason: ErrUnfit, to: "h2"},
		"a better placed member that is not fit":     {keys: served.with(keys{".members/h2": `{"vips":{"a":2052}}@s2`}), preempt: time.Minute},
		"a better placed member, without preemption": {keys: served.with(keys{".members/h2": `{"vips":{"a":50}}@s2`})},
		"a better placed member": {
			keys: served.with(keys{".members/h2": `{"vips":{"a":50}}@s2`}), preempt: time.Minute,
			reason: ErrPreempted, to: "h2", delay: time.Minute,
		},
		"a better placed member, but pinned":        {keys: served.with(keys{".members/h2": `{"vips":{"a":50}}@s2`, "a/pin": "h1"}), preempt: time.Minute},
		"a better placed member, but nobody is fit": {keys: served.with(keys{".members/h1": `{"vips":{"a":2102}}@s1`, ".members/h2": `{"vips":{"a":2052}}@s2`}), preempt: time.Minute},
		"the owner ranks last for a while":          {keys: served.with(keys{".members/h1": `{"vips":{"a":1101}}@s1`}), preempt: time.Minute},
		"a worse placed member":                     {keys: served.with(keys{".members/h2": `{"vips":{"a":150}}@s2`}), preempt: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			got := test.keys.state().Transfer("a", "h1", test.preempt)
			require.Equal(t, test.reason, got.Reason)
			assert.Equal(t, test.to, got.To.Node)
			assert.Equal(t, test.delay, got.Delay)
			assert.Equal(t, test.request, got.Request)
		})
	}
}

// h1 holds a, b and c, which is more than its share. It cannot take x.
func TestRetryPreemptsNothingAmongEquals(t *testing.T) {
	h1 := func(kind Kind) keys {
		m := Member{VIPs: ranks(abc(5)), Ineligible: map[string][]string{"why": {"x"}}, Meanings: map[string]Meaning{"why": {Kind: kind}}}
		return merged(keys{".members/h1": string(m.Encode()) + "@s-h1"}, holding("h1", "", "a", "b", "c"))
	}
	wantsX := func(p int) keys { return defining("h2", map[string]int{"a": p, "b": p, "c": p, "x": p}, nil) }
	proving := keys{"x/.lock": string(Record{State: RecordHeld, Node: "h2", Session: "s-h2", Before: []Before{{}}}.Encode()) + "@s-h2"}
	for name, test := range map[string]struct {
		keys  keys
		moves bool
	}{
		"h2 is about to try":       {merged(h1(BacksOff), wantsX(5)), false},
		"h2 tries":                 {merged(h1(BacksOff), wantsX(5), proving), false},
		"h2 has succeeded":         {merged(h1(BacksOff), wantsX(5), holding("h2", "", "x")), true},
		"nobody tries":             {merged(h1(BacksOff), defining("h2", abc(5), nil)), true},
		"h1 has not failed":        {merged(h1(NoInterface), wantsX(5), proving), true},
		"h2 has a better priority": {merged(h1(BacksOff), wantsX(4), proving), true},
	} {
		s := test.keys.state()
		moves := func(lock string) bool { return s.Transfer(lock, "h1", time.Second).Reason != nil }
		assert.Equal(t, test.moves, slices.ContainsFunc([]string{"a", "b", "c"}, moves), name)
	}
}

// h1 holds a, b and c, which is more than its share. h4 holds x, for which h3 has a warning.
func TestTurnsPreemptNothingAmongEquals(t *testing.T) {
	onlyX := func(node string) keys { return defining(node, map[string]int{"x": 5}, nil) }
	for name, test := range map[string]struct {
		warning   Kind
		attaching bool
		priority  int // of h2
		moves     bool
	}{
		"h4 has its turn":          {UnattachedEarlier, true, 5, false},
		"h4 has attached x":        {UnattachedEarlier, false, 5, true},
		"h3 has not failed":        {NotPassing, true, 5, true},
		"h2 has a better priority": {UnattachedEarlier, true, 4, true},
	} {
		x := Record{State: RecordHeld, Node: "h4", Session: "s-h4", Attaching: test.attaching}
		s := merged(defining("h1", abc(5), nil), holding("h1", "", "a", "b", "c"), defining("h2", abc(test.priority), nil),
			warnedOf(test.warning, onlyX("h3")), onlyX("h4"), keys{"x/.lock": string(x.Encode()) + "@s-h4"}).state()
		moves := func(lock string) bool { return s.Transfer(lock, "h1", time.Second).Reason != nil }
		assert.Equal(t, test.moves, slices.ContainsFunc([]string{"a", "b", "c"}, moves), name)
	}
}

func TestTransferEqual(t *testing.T) {
	to := Candidate{Node: "h2", Session: "s2"}
	a := Transfer{To: to, Reason: ErrPreempted, Delay: time.Second}
	assert.True(t, a.Equal(Transfer{To: to, Reason: ErrPreempted, Delay: time.Minute}), "the delay may differ")
	assert.False(t, a.Equal(Transfer{To: to, Reason: ErrPinned}))
	assert.False(t, a.Equal(Transfer{To: Candidate{Node: "h2", Session: "s3"}, Reason: ErrPreempted}), "another session is another process")
	assert.False(t, a.Equal(Transfer{To: to, Reason: ErrPreempted, Request: 7}))
}

func TestIneligible(t *testing.T) {
	for name, test := range map[string]struct {
		keys keys
		want string
	}{
		"eligible":               {keys{}, ""},
		"pinned here":            {keys{"a/pin": "h1"}, ""},
		"an empty pin":           {keys{"a/pin": "\n"}, ""},
		"another lock is pinned": {keys{"b/pin": "h2"}, ""},
		"another is drained":     {keys{".drain/h2": ""}, ""},
		"drained":                {keys{".drain/h1": "", "a/pin": "h1"}, "this node is drained"},
		"pinned to nobody":       {keys{"a/pin": "-"}, "pinned to nobody"},
		"pinned elsewhere":       {keys{"a/pin": "h2"}, "pinned to h2"},
	} {
		err := test.keys.state().Ineligible("a", "h1")
		if test.want == "" {
			require.NoError(t, err, name)
			continue
		}
		require.EqualError(t, err, test.want, name)
	}
}

func TestContinued(t *testing.T) {
	for name, test := range map[string]struct {
		h2, h3 int // priorities; h1 has 100
		stays  bool
	}{
		"both rank equally":          {50, 50, true},
		"the new one is better":      {50, 20, false},
		"the first is not ahead now": {150, 50, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := merged(served, member("h2", map[string]int{"a": test.h2}), member("h3", map[string]int{"a": test.h3})).state()
			next := s.Transfer("a", "h1", time.Second)
			first, _ := s.Survivor("a", "h1", func(session string) bool { return session == next.To.Session })
			waiting := Transfer{To: first, Reason: ErrPreempted, Delay: time.Second}
			assert.Equal(t, test.stays, s.Continued("a", "h1", waiting, next).Equal(waiting))
			assert.Equal(t, next, s.Continued("a", "h1", Transfer{}, next), "nothing is waiting")
		})
	}
}

func TestRequestThatNamesTheSuccessor(t *testing.T) {
	asked := served.with(keys{".members/h3": `{"vips":{"a":200}}@s3`, "a/release": "h1 to h3\n"})
	for name, test := range map[string]struct {
		keys   keys
		to     string
		reason error
	}{
		"not the best placed":      {nil, "h3", ErrMoved},
		"pinned to it":             {keys{"a/pin": "h3"}, "h3", ErrMoved},
		"for another owner":        {keys{"a/release": "h2 to h3"}, "", nil},
		"to the owner":             {keys{"a/release": "h1 to h1"}, "", nil},
		"no member":                {keys{"a/release": "h1 to h4"}, "", nil},
		"drained":                  {keys{".drain/h3": ""}, "", nil},
		"pinned to another":        {keys{"a/pin": "h2"}, "h2", ErrPinned},
		"a drain does not wait":    {keys{".drain/h3": "", ".drain/h1": ""}, "h2", ErrDrained},
		"it has become ineligible": {keys{".members/h3": `{"vips":{}}@s3`}, "", nil},
	} {
		got := asked.with(test.keys).state().Transfer("a", "h1", 0)
		assert.Equal(t, test.reason, got.Reason, name)
		assert.Equal(t, test.to, got.To.Node, name)
		assert.Equal(t, test.to == "h3", got.Request != 0, "%s: whether the request is accepted", name)
	}
}
