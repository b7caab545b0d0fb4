package operator

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/lease/state"
)

func TestOperatorDrains(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.join("h1")
		f.join("h2")
		f.hold("h1")
		f.Put("p/10.77.0.101/.lock", `{"state":"held","node":"h1","session":"of-h1"}`, "of-h1")
		f.Put("p/10.77.0.102/.lock", `{"state":"held","node":"h2","session":"of-h2"}`, "of-h2")
		after(time.Second, func() { f.hold("h2") })
		d, err := o.Drain(ctx, "h1")
		require.NoError(t, err)
		assert.Equal(t, Drained{
			Member: true,
			Others: []string{"h2"},
			Moved:  []Outcome{{VIP: vip, From: "h1", State: state.StatusHeld, Node: "h2", Took: time.Second}},
			Kept:   []Kept{{"10.77.0.101", "no other member contends for it"}},
		}, d)
		assert.Contains(t, string(f.Get("p/.drain/h1").Value), `{"at":"`)

		was, err := o.Undrain(ctx, "h1")
		require.NoError(t, err)
		assert.True(t, was)
		assert.Nil(t, f.Get("p/.drain/h1"))
		was, err = o.Undrain(ctx, "h1")
		require.NoError(t, err)
		assert.False(t, was)
	})
}

func TestDrainOfANodeThatIsNoMember(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.join("h1")
		d, err := o.Drain(ctx, "h9")
		require.NoError(t, err)
		assert.Equal(t, Drained{Others: []string{"h1"}}, d)
		assert.NotNil(t, f.Get("p/.drain/h9"))
	})
}

func TestDrainThatIsIgnored(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.join("h1")
		f.join("h2")
		f.hold("h1")
		_, err := o.Drain(ctx, "h1")
		require.ErrorIs(t, err, ErrPending)
		require.ErrorIs(t, err, errTime)
		require.ErrorContains(t, err, vip+": h1 holds it (h1 is drained)")
		assert.NotNil(t, f.Get("p/.drain/h1"), "it stays drained")
	})
}

func TestDrainOfAnIncompleteListWaits(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.join("h1")
		f.join("h2")
		f.hold("h1")
		f.filtered("p/.members/h2")
		after(10*time.Second, func() { f.hold("h2") })
		d, err := o.Drain(ctx, "h1")
		require.NoError(t, err)
		assert.True(t, d.Filtered)
		require.Len(t, d.Moved, 1)
		assert.Equal(t, "h2", d.Moved[0].Node)
	})
}

// TestOnlyADeadHostIsLeft: h2 has taken the address from h1, whose session Consul has not ended yet.
func TestOnlyADeadHostIsLeft(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.join("h1")
		f.join("h2")
		f.Put(lockKey, fmt.Sprintf(`{"state":"held","node":"h2","session":"of-h2","took_from":"h1","unheard":{"node":"h1","member":%d}}`,
			f.Get("p/.members/h1").ModifyIndex), "of-h2")
		const members = "members: h1 (its host does not answer), h2 (owner)"
		_, err := o.Move(ctx, vip, "")
		require.EqualError(t, err, "no node to move "+vip+" to; "+members)
		_, err = o.Move(ctx, vip, "h1")
		require.EqualError(t, err, "h1 cannot take "+vip+"; "+members)
		assert.Nil(t, f.Get("p/"+vip+"/pin"))
		d, err := o.Drain(ctx, "h2")
		require.NoError(t, err)
		assert.Equal(t, []Kept{{vip, "no other member can take it"}}, d.Kept)
	})
}

func TestDrainLeavesAnAddressOnTheOnlyFitNode(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.join("h1")
		f.join("h2")
		f.hold("h1")
		f.Put("p/.members/h2", fmt.Sprintf(`{"vips":{%q:2102},"unfit":{"web: status 500":[%[1]q]}}`, vip), "of-h2")
		d, err := o.Drain(ctx, "h1")
		require.NoError(t, err)
		assert.Equal(t, []Kept{{vip, "no other member is fit; h2: web: status 500"}}, d.Kept)
	})
}
