package vip

import (
	"context"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/agent/fitness"
	"github.com/consul-vip/consul-vip/internal/agent/link"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// unboundVIP returns a VIP with bind = false and a hook that attaches it. It shares the environment of f.
func (f *fakeVIP) unboundVIP(prefix, group string) *VIP {
	f.hooks.Set([]config.Hook{{Name: "attach", On: []config.HookEvent{config.HookAcquired}, Timeout: time.Second}}, nil)
	return New(config.VIP{Prefix: netip.MustParsePrefix(prefix), Unbound: true, Group: group}, link.New(&net.Interface{}, nil), nil, f.vip.env)
}

// failHold runs a hold in which the hook fails some times.
func failHold(v *VIP, failures int) {
	defer v.attachment.begin(context.Background(), false)()
	for range failures {
		v.attachment.reporter()(errTest)
	}
}

func TestAGroupSharesTheWarningOfAHook(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		v, sibling, alone := f.unboundVIP("10.0.0.1/32", "web"), f.unboundVIP("10.0.0.2/32", "web"), f.unboundVIP("10.0.0.3/32", "")
		failHold(v, attachTries-1)
		failHold(v, attachTries-1)
		require.NoError(t, v.terms().Warning, "each hold counts anew")

		failHold(v, attachTries)
		assert.Equal(t, kv.Unattached, kv.MeaningOf(v.terms().Warning).Kind)
		assert.NoError(t, alone.terms().Warning)
		defer sibling.attachment.begin(t.Context(), false)()
		sibling.attachment.reporter()(nil)
		assert.Equal(t, v.terms().Warning, sibling.terms().Warning)
		assert.Error(t, sibling.terms().Warning, "its own hook says nothing of the other address")
	})
}

func TestWarningsOfAHookGrowLonger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newFakeVIP(nil).unboundVIP("10.0.0.1/32", "")
		lasts := func(minutes time.Duration) {
			failHold(v, 2*attachTries)
			time.Sleep(minutes*time.Minute - time.Second)
			assert.Error(t, v.terms().Warning)
			time.Sleep(2 * time.Second)
			assert.NoError(t, v.terms().Warning)
		}
		for _, minutes := range []time.Duration{1, 2, 4, 8, 16, 32, 60, 60} {
			lasts(minutes)
		}
		end := v.attachment.begin(t.Context(), false)
		v.attachment.reporter()(nil)
		end()
		lasts(1)
	})
}

// The provider has room for only one address of the group, and each address gets that place in turn.
func TestWarningsGrowLongerWhileAGroupIsAttachedInPart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		group := []*VIP{f.unboundVIP("10.0.0.1/32", "web"), f.unboundVIP("10.0.0.2/32", "web")}
		for i, minutes := range []time.Duration{1, 2, 4, 8} {
			winner := group[i%2]
			loser := group[1-i%2]
			endWinner := winner.attachment.begin(t.Context(), false)
			winner.attachment.reporter()(nil)
			failHold(loser, attachTries)
			endWinner()
			time.Sleep(minutes*time.Minute - time.Second)
			assert.Error(t, loser.terms().Warning)
			time.Sleep(2 * time.Second)
			assert.NoError(t, loser.terms().Warning)
		}
	})
}

func TestWithPreemptTheWarningOfAHookLingers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		v := f.unboundVIP("10.0.0.1/32", "")
		v.Config().PreemptDelay = time.Second
		warnings := f.vip.env.AttachWarnings
		changesAfter := func(d time.Duration, from, to kv.Kind) {
			time.Sleep(d - time.Second)
			assert.Equal(t, from, kv.MeaningOf(v.terms().Warning).Kind)
			<-warnings.Changed()
			time.Sleep(2 * time.Second)
			assert.Equal(t, to, kv.MeaningOf(v.terms().Warning).Kind)
			assert.Len(t, warnings.Changed(), 1, "the agent must publish the change")
		}
		failHold(v, attachTries)
		changesAfter(time.Minute, kv.Unattached, kv.UnattachedEarlier)

		require.True(t, warnings.lift(v.Config()))
		require.NoError(t, v.terms().Warning)
		failHold(v, attachTries)
		changesAfter(2*time.Minute, kv.Unattached, kv.UnattachedEarlier)
		changesAfter(8*time.Minute-time.Second, kv.UnattachedEarlier, "") // a failure while it lingers does not double the time

		failHold(v, attachTries)
		changesAfter(20*time.Minute, kv.UnattachedEarlier, "")
	})
}

func TestAHookThatTheEndOfItsHoldKillsHasNotFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newFakeVIP(nil).unboundVIP("10.0.0.1/32", "")
		hold, finish := context.WithCancel(t.Context())
		defer v.attachment.begin(hold, false)()
		report := v.attachment.reporter()
		for range attachTries - 1 {
			report(errTest)
		}
		finish()
		report(errTest)
		assert.NoError(t, v.terms().Warning)
	})
}

// Clients cannot reach a busy service if its address is not attached.
func TestABusyHostGivesUpAnAddressThatItCannotAttach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newFakeVIP(nil).unboundVIP("10.0.0.1/32", "")
		v.fitness.Arrived(kv.Record{}, true)
		v.Require(fitness.Checks{Warning: errTest})
		require.True(t, v.terms().Busy)
		failHold(v, attachTries)
		assert.False(t, v.terms().Busy)
	})
}
