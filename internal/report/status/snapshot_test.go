package status

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
	"github.com/consul-vip/consul-vip/lease/kv"
)

func TestHistoryIsBounded(t *testing.T) {
	var h History
	for i := range 3 * historyLength {
		h.Add(Transition{VIP: fmt.Sprint(i)})
	}
	list := h.List()
	require.Len(t, list, historyLength)
	require.Equal(t, fmt.Sprint(2*historyLength), list[0].VIP)
	require.Equal(t, fmt.Sprint(3*historyLength-1), list[historyLength-1].VIP)
}

// An address that a stranger has is nobody's, and one that is pinned elsewhere is not for us. A host
// that is not a member, or not eligible, gets none.
func TestAddressAndKeys(t *testing.T) {
	contested := kv.Record{State: kv.RecordContested, Node: "h2", Contested: &kv.Contested{MAC: "02:00:00:00:00:99"}}
	lock := [2]string{string(contested.Encode())}
	member := [2]string{string(kv.Member{Node: "h1", Session: "s1", VIPs: map[string]kv.Rank{"10.77.0.100": {Priority: 100}}}.Encode()), "s1"}
	for _, test := range []struct {
		keys                           map[string][2]string
		eligible, contested, candidate bool
	}{
		{map[string][2]string{"p/10.77.0.100/.lock": lock, "p/.members/h1": member}, true, true, true},
		{map[string][2]string{"p/10.77.0.100/.lock": lock, "p/.members/h1": member}, false, true, false},
		{map[string][2]string{"p/10.77.0.100/.lock": lock}, true, true, false},
		{map[string][2]string{"p/10.77.0.100/pin": {"h2"}, "p/.members/h1": member}, true, false, false},
	} {
		s := Snapshot{Node: "h1", Hold: time.Second, Keys: fixture.KeysWith(test.keys)}
		s.Add(Address{VIP: "10.77.0.100", Eligible: test.eligible})
		assert.Equal(t, test.contested, s.Addresses[0].Contested, test)
		assert.Equal(t, test.candidate, s.Addresses[0].Candidate, test)
	}
}

func TestAnOwnerIsACandidate(t *testing.T) {
	var s Snapshot
	s.Add(Address{VIP: "10.77.0.100", Serving: true})
	assert.True(t, s.Addresses[0].Candidate)
}
