package operator

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// TestMoveToTheOwner keeps an address where it is.
func TestMoveToTheOwner(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.join("h1")
		f.join("h2")
		f.hold("h1")
		out, err := o.Move(ctx, vip, "h1")
		require.NoError(t, err)
		assert.Equal(t, Outcome{VIP: vip, From: "h1", State: kv.StatusHeld, Node: "h1"}, out)
		assert.Equal(t, "h1", string(f.Get("p/"+vip+"/pin").Value))
	})
}

// TestMoveAgain: a node tries a contested address at once only if the pin is newer than the lock.
func TestMoveAgain(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.join("h1")
		f.Put("p/"+vip+"/pin", "h1", "")
		f.Put(lockKey, `{"state":"contested","node":"h1","contested":{"mac":"02:00:00:00:00:09","tries":7}}`, "")
		contested := f.Get(lockKey).ModifyIndex
		after(time.Second, func() { f.hold("h1") })
		_, err := o.Move(ctx, vip, "h1")
		require.NoError(t, err)
		assert.Greater(t, f.Get("p/"+vip+"/pin").ModifyIndex, contested)
	})
}

func TestMoveThatDoesNotHappen(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.join("h1")
		f.join("h2")
		f.hold("h1")
		after(time.Second, func() { f.Delete("p/.members/h2") })
		_, err := o.Move(ctx, vip, "h2")
		require.ErrorIs(t, err, ErrPending)
		require.ErrorIs(t, err, errTime)
		require.ErrorContains(t, err, "h1 holds it (pinned to h2, which is not a member)")
		assert.Equal(t, "h2", string(f.Get("p/"+vip+"/pin").Value), "the pin stays")
	})
}

// TestOverruled has another operator undo a command that waits for a slow owner. It must neither go on
// waiting nor say that what it has written is still there.
func TestOverruled(t *testing.T) {
	pin := "p/" + vip + "/pin"
	for want, test := range map[string]struct {
		command func(context.Context, *Operator) error
		undo    func(cluster)
	}{
		vip + ": another client has overridden the request: h1 holds it": {
			func(ctx context.Context, o *Operator) error { _, err := o.Move(ctx, vip, "h2"); return err },
			func(f cluster) { f.Delete(pin) },
		},
		vip + ": another client has overridden the request: h1 holds it (pinned to h1)": {
			func(ctx context.Context, o *Operator) error { _, err := o.Withhold(ctx, vip); return err },
			func(f cluster) { f.Put(pin, "h1", "") },
		},
		"draining h1: another client has overridden the request: it is not drained": {
			func(ctx context.Context, o *Operator) error { _, err := o.Drain(ctx, "h1"); return err },
			func(f cluster) { f.Delete("p/.drain/h1") },
		},
	} {
		operated(t, func(ctx context.Context, o *Operator, f cluster) {
			f.join("h1")
			f.join("h2")
			f.hold("h1")
			after(time.Second, func() { test.undo(f) })
			began := time.Now()
			err := test.command(ctx, o)
			require.EqualError(t, err, want)
			require.NotErrorIs(t, err, ErrPending)
			assert.Equal(t, time.Second, time.Since(began))
		})
	}
}

func TestOperatorUnpins(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.join("h1")
		pin, out, err := o.Unpin(ctx, vip)
		require.NoError(t, err)
		assert.Empty(t, pin)
		assert.Equal(t, kv.StatusFree, out.State)

		f.Put("p/"+vip+"/pin", "-", "")
		after(time.Second, func() { f.hold("h1") })
		pin, out, err = o.Unpin(ctx, vip)
		require.NoError(t, err)
		assert.Equal(t, "-", pin)
		assert.Equal(t, Outcome{VIP: vip, State: kv.StatusHeld, Node: "h1", Took: time.Second}, out)
		assert.Nil(t, f.Get("p/"+vip+"/pin"))
	})
}

// TestUnpinUnderAForeignLock: the other program keeps the address, and had it before.
func TestUnpinUnderAForeignLock(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.join("h1")
		f.Put(lockKey, "", "foreign")
		f.Put("p/"+vip+"/pin", "-", "")
		_, out, err := o.Unpin(ctx, vip)
		require.NoError(t, err)
		assert.Equal(t, Outcome{VIP: vip, FromForeign: true, State: kv.StatusForeign}, out)
	})
}

// TestUndoneTwice has another operator delete the same key a moment earlier.
func TestUndoneTwice(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.join("h1")
		f.hold("h1")
		pin, drain := "p/"+vip+"/pin", "p/.drain/h1"
		f.Put(pin, "h1", "")
		f.Put(drain, "", "")
		f.On(func(_ http.ResponseWriter, r *http.Request) bool {
			if r.URL.Path == "/v1/txn" {
				f.Delete(pin)
				f.Delete(drain)
			}
			return false
		})
		_, out, err := o.Unpin(ctx, vip)
		require.NoError(t, err)
		assert.Equal(t, "h1", out.Node)
		f.Put(drain, "", "")
		_, err = o.Undrain(ctx, "h1")
		require.NoError(t, err)
	})
}
