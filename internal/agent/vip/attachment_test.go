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

// failForATurn reports as many failures, over as long a time, as make a holder give up.
func failForATurn(report func(error)) {
	for range 3 {
		time.Sleep(5 * time.Second)
		report(errTest)
	}
}

func TestTheFailuresOfAHookReachTheTerms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newFakeVIP(nil).unboundVIP("10.0.0.1/32", "")
		end := v.attachment.begin(t.Context(), false)
		report := v.attachment.reporter()
		failForATurn(report)
		assert.Equal(t, kv.Unattached, kv.MeaningOf(v.terms().Warning).Kind)
		assert.ErrorIs(t, v.terms().Failing, errTest)
		end()
		report(nil)
		assert.Equal(t, kv.UnattachedEarlier, kv.MeaningOf(v.terms().Warning).Kind, "a result after the hold counts")
		assert.NoError(t, v.terms().Failing)
	})
}

func TestAHookThatTheEndOfItsHoldKillsHasNotFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newFakeVIP(nil).unboundVIP("10.0.0.1/32", "")
		hold, finish := context.WithCancel(t.Context())
		defer v.attachment.begin(hold, false)()
		finish()
		failForATurn(v.attachment.reporter())
		assert.NoError(t, v.terms().Warning)
	})
}

func TestAReloadThatRenamesTheGroupKeepsItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		v := f.unboundVIP("10.0.0.1/32", "old")
		standby := f.unboundVIP("10.0.0.2/32", "new")
		defer v.attachment.begin(t.Context(), false)()
		renamed := *v.Config()
		renamed.Group = "new"
		v.Change(renamed, fitness.Checks{})
		failForATurn(v.attachment.reporter())
		require.Error(t, v.terms().Warning)
		assert.Equal(t, v.terms().Warning, standby.terms().Warning)
	})
}
