package vip

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/agent/binding"
	"github.com/consul-vip/consul-vip/internal/agent/hook"
)

// boundBinding returns a binding that is in the kernel for an hour.
func (f *fakeVIP) boundBinding() *binding.Address {
	b := f.vip.newBinding(f.Now)
	b.Put(binding.BidPermit(time.Hour, always))
	return b
}

func TestBecome(t *testing.T) {
	const never = -1
	for name, tt := range map[string]struct {
		path             []presence // one step each second
		serving, keeping bool
		since            int // the step from which the elector counts this host as the owner
		updates          int // of the lock's description
	}{
		"a leftover":             {[]presence{leftOver}, false, false, never, 0},
		"a takeover":             {[]presence{withLock}, true, false, 0, 0},
		"an adoption":            {[]presence{leftOver, withLock}, true, false, 1, 0},
		"a bid has just won":     {[]presence{arriving}, true, false, never, 0},
		"a stand-in":             {[]presence{arriving, withoutLock}, true, true, 1, 1},
		"a start without Consul": {[]presence{leftOver, arriving, withoutLock}, true, true, 2, 1},
		"an outage":              {[]presence{withLock, withoutLock}, true, true, 0, 1},
		"the end of an outage":   {[]presence{withLock, withoutLock, withLock}, true, false, 0, 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeVIP(nil)
				b, sets := f.boundBinding(), f.contender.sets
				var since time.Time
				for i, p := range tt.path {
					if i == tt.since {
						since = time.Now()
					}
					f.vip.become(possession{presence: p, binding: b})
					time.Sleep(time.Second)
				}
				assert.Equal(t, tt.serving, f.vip.Serving(), "serving")
				assert.Equal(t, tt.keeping, f.vip.Keeping(), "keeping")
				assert.Equal(t, since, f.vip.election.LocalState().Since)
				assert.Equal(t, tt.updates, f.contender.sets-sets, "updates")
			})
		})
	}
}

func TestAnOrderToYieldReachesTheKeeperButNotTheNextOwner(t *testing.T) {
	f := newFakeVIP(nil)
	v, b := f.vip, f.boundBinding()
	v.become(possession{presence: withLock, binding: b})
	v.election.GiveWay(t.Context(), errTest, false)
	v.become(possession{presence: withoutLock, binding: b})
	assert.Len(t, v.election.yield, 1)
	assert.Zero(t, v.election.LocalState().Since)

	v.become(possession{presence: absent, binding: b})
	v.become(possession{presence: withLock, binding: f.boundBinding()})
	assert.Empty(t, v.election.yield)
}

func TestAnAdopterThatEndsLateLeavesTheStandIn(t *testing.T) {
	withElector(t, func(f *fakeVIP, e *election) {
		f.vip.Adopt(PreviousProcess{Now: f.Now, Planned: func(netip.Addr) bool { return false }})
		require.True(t, standIn(t, e, always))
		f.vip.adopter.end(f.vip.adopter.notAdopted(false))
		assert.True(t, f.vip.Serving())
		assert.True(t, f.vip.Keeping())
	})
}

// instantHooks call a function in place of each hook.
type instantHooks struct {
	Hooks
	run func()
}

func (h instantHooks) Post(hook.Event) { h.run() }

func TestTheHooksOfAStandInSeeItServe(t *testing.T) {
	withElector(t, func(f *fakeVIP, e *election) {
		var serving []bool
		f.vip.events.hooks = instantHooks{&f.hooks, func() { serving = append(serving, f.vip.Serving()) }}
		require.True(t, standIn(t, e, always))
		f.vip.endKeeper(errTest)
		assert.Equal(t, []bool{true, false}, serving)
	})
}
