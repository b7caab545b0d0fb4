package agent

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/fixture"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/telemetry/page"
	"github.com/consul-vip/consul-vip/lease/operator"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

// keysOnly are locks of which only the keys matter.
type keysOnly struct {
	locks
	keys *leasestate.State
}

func (k keysOnly) State() (*leasestate.State, <-chan struct{}) { return k.keys, nil }

// namer names the holders of all foreign locks, and counts how often.
type namer struct{ calls int }

func (n *namer) NameHolders(_ context.Context, statuses []operator.Status) {
	n.calls++
	for i := range statuses {
		if statuses[i].State == leasestate.StatusForeign {
			statuses[i].Node = "h9"
		}
	}
}

// A cluster with an address of every kind.
func TestClusterView(t *testing.T) {
	since := time.Date(2026, 11, 22, 5, 11, 37, 0, time.UTC)
	held := leasestate.Record{
		State: leasestate.RecordHeld, Node: "h1", Session: "s1", Since: &since, Owner: fixture.OwnerHost.Encode(),
		Moved: &leasestate.Moved{From: "h2", Reason: "drained", Took: 1.5},
	}
	keys := fixture.KeysWith(map[string][2]string{
		"p/.members/h1":    {`{"node":"h1","vips":{"10.0.0.1":100,"10.0.0.2":100,"10.0.0.4":5}}`, "s1"},
		"p/.members/h2":    {`{"node":"h2","vips":{"10.0.0.1":100},"ineligible":{"the link is down":["10.0.0.2"]}}`, "s2"},
		"p/10.0.0.1/.lock": {string(held.Encode()), "s1"},
		"p/10.0.0.2/.lock": {string(held.Encode()), "s1"},
		"p/10.0.0.3/.lock": {"", "another"},
	})
	n := &namer{}
	c := &clusterView{locks: keysOnly{keys: keys}, holders: n}
	addresses, moves := c.get(t.Context(), true)
	h1, h2 := page.Member{Node: "h1", Priority: 100}, page.Member{Node: "h2", Priority: 100}
	want := page.Address{VIP: "10.0.0.1", State: "held", Node: "h1", Interface: "eth0", MAC: fixture.OwnerHost.MAC, Since: since, Members: []page.Member{h1, h2}}
	require.Len(t, addresses, 4)
	assert.Equal(t, want, addresses[0])
	want.VIP, want.Members, want.Problem = "10.0.0.2", []page.Member{h1, {Node: "h2", Ineligible: "the link is down"}}, true
	want.Note = "h2 cannot take it: the link is down"
	assert.Equal(t, want, addresses[1], "nobody else could take it")
	assert.Equal(t, []any{"foreign", "h9", false}, []any{addresses[2].State, addresses[2].Node, addresses[2].Problem})
	assert.Equal(t, []any{"free", "", true}, []any{addresses[3].State, addresses[3].Node, addresses[3].Problem})
	assert.Equal(t, []page.Move{
		{Time: since, VIP: "10.0.0.1", From: "h2", To: "h1", Reason: "drained", Took: 1500 * time.Microsecond},
		{Time: since, VIP: "10.0.0.2", From: "h2", To: "h1", Reason: "drained", Took: 1500 * time.Microsecond},
	}, moves)

	_, _ = c.get(t.Context(), true)
	assert.Equal(t, 1, n.calls, "the keys have not changed")
	assert.Empty(t, c.statuses(t.Context(), false)[2].Node, "nobody asks a Consul that does not answer")

	c = &clusterView{locks: keysOnly{}}
	addresses, moves = c.get(t.Context(), false)
	assert.Empty(t, addresses)
	assert.Empty(t, moves)
	assert.NotNil(t, c.statuses(t.Context(), false), "an empty list in JSON")
}
