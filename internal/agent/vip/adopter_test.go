package vip

import (
	"context"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/agent/binding"
	"github.com/consul-vip/consul-vip/lease"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// adopt follows a planned restart.
func (f *fakeVIP) adopt(inheritance *lease.Inheritance, l *Leftover) {
	f.vip.Adopt(PreviousProcess{
		Inheritance: func() (*lease.Inheritance, <-chan struct{}) { return inheritance, nil },
		Planned:     func(netip.Addr) bool { return true }, Now: f.Now, Leftover: l,
	})
}

// showLock makes the keys show the lock, and members that can take it.
func (f *fakeVIP) showLock(session string, r kv.Record, members ...string) {
	name, names := f.vip.state.vip, kv.NewKeys("p")
	pairs := api.KVPairs{{Key: names.Lock(name), Value: r.Encode(), Session: session, Flags: api.LockFlagValue}}
	for _, node := range members {
		m := kv.Member{Node: node, Session: node, VIPs: map[string]kv.Rank{name: {Priority: 100}}}
		pairs = append(pairs, &api.KVPair{Key: names.Member(node), Value: m.Encode(), Session: node})
	}
	f.keys = kv.Next(nil, names, kv.List{Pairs: pairs})
}

// A new process only extends an address that is still bound. In all other cases the hold ends without a bind.
func TestAdopt(t *testing.T) {
	for name, test := range map[string]struct {
		change             func(*fakeVIP)
		continued, adopted bool
	}{
		"it is bound":                  {func(*fakeVIP) {}, true, true},
		"the takeover was not over":    {func(*fakeVIP) {}, false, false},
		"another program removed it":   {(*fakeVIP).remove, true, false},
		"the machine slept meanwhile":  {func(f *fakeVIP) { f.asleep.Add(int64(4 * time.Second)) }, true, false},
		"the hold deadline has passed": {func(f *fakeVIP) { f.deadline.Store(int64(f.Now())) }, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeVIP(nil)
				address, err := f.Bind(7, f.vip.Config().Prefix, 3*time.Second)
				assert.NoError(t, err)
				f.adopt(nil, &Leftover{Leftover: binding.NewLeftover(address, f.Now()+3*time.Second)})
				test.change(f)
				held := &succession{lock: f}
				o := f.vip.adopter.onHold(t.Context(), held, test.continued)
				assert.Equal(t, test.adopted, held.adopted)
				assert.Equal(t, test.adopted, !o.done())
				if test.adopted {
					assert.Equal(t, []string{"bind"}, f.recorded()[:1])
					assert.NotContains(t, f.recorded(), "unbind")
				} else {
					assert.Equal(t, "unbind", f.recorded()[len(f.recorded())-1])
				}
				assert.NotContains(t, f.recorded()[1:], "bind")
			})
		})
	}
}

func TestHooksOfALockThatIsNotAdopted(t *testing.T) {
	for name, test := range map[string]struct {
		record kv.Record
		want   []config.HookEvent
	}{
		"the address has gone": {kv.Record{State: kv.RecordHeld}, []config.HookEvent{config.HookLost}},
		"bind was false":       {kv.Record{State: kv.RecordHeld, Unbound: true}, []config.HookEvent{config.HookReleased}},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeVIP(nil)
			f.showLock("s", test.record)
			f.adopt(nil, nil)
			assert.True(t, f.vip.adopter.onHold(t.Context(), &succession{lock: f, previous: test.record}, false).done())
			assert.Equal(t, test.want, f.hookKinds(), name)
		})
	}
}

func TestHowLongALeftoverStays(t *testing.T) {
	const lifetime, gone = 4 * time.Second, 6 * time.Second
	own := kv.Record{State: kv.RecordHeld, Node: "h1", Session: "s1"}
	for name, test := range map[string]struct {
		change func(*fakeVIP)
		stays  time.Duration
	}{
		"no keys":                 {func(*fakeVIP) {}, gone},
		"the token hides the key": {func(f *fakeVIP) { f.keys = &kv.State{Filtered: true} }, gone},
		"the session lives":       {func(f *fakeVIP) { f.showLock("s1", own) }, gone},
		"the lock is free":        {func(f *fakeVIP) { f.showLock("", own, "h2") }, successorTime},
		"nobody can take it":      {func(f *fakeVIP) { f.showLock("", own) }, 0},
		"the lock has moved":      {func(f *fakeVIP) { f.showLock("s2", kv.Record{State: own.State, Node: "h2", Session: "s2"}) }, 0},
		"another program has it":  {func(f *fakeVIP) { f.showLock("s9", own) }, 0},
		"a claim":                 {func(f *fakeVIP) { f.claim(strangerMAC) }, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeVIP(nil)
			f.adopt(&lease.Inheritance{}, &Leftover{Leftover: binding.NewLeftover(f, lifetime)})
			test.change(f)
			f.vip.adopter.run(t.Context())
			assert.Equal(t, test.stays, f.Now(), name)
			assert.Equal(t, []string{"unbind"}, f.recorded(), name)
			assert.True(t, f.vip.adopter.onHold(t.Context(), &succession{lock: f}, true).done(), "%s: a later hold brings nothing back", name)
			assert.Empty(t, f.refreshes(), name)
			assert.Equal(t, []config.HookEvent{config.HookLost}, f.hookKinds(), name)
		})
	}
}

// With bind = false the hooks detach the address, so they wait as an unbind would.
func TestUnboundAddressThatIsNotAdopted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(func(c *config.VIP) { c.Unbound = true })
		f.adopt(&lease.Inheritance{Reconfigured: true}, nil)
		f.vip.adopter.run(t.Context())
		assert.Equal(t, f.vip.Config().DeadMan, f.Now())
		assert.Equal(t, []config.HookEvent{config.HookReleased}, f.hookKinds())
	})
}

// After a start without Consul, the adopter still waits for its answer when the elector stands in.
func TestAnAdopterLeavesAStandInItsEvents(t *testing.T) {
	for name, event := range map[string]func(*fakeVIP){
		"it must give way":       func(f *fakeVIP) { f.vip.election.GiveWay(context.Background(), errTest, false) },
		"the address is removed": func(f *fakeVIP) { f.remove(); f.vip.Refresh() },
	} {
		t.Run(name, func(t *testing.T) {
			withElector(t, func(f *fakeVIP, d *election) {
				ctx, cancel := context.WithCancel(context.Background())
				defer cancel()
				f.adopt(nil, nil)
				go f.vip.adopter.run(ctx)
				synctest.Wait()
				for wakes := range 2 { // of two goroutines, the one that has waited longer would get the event
					assert.True(t, standIn(t, d, always))
					for range wakes {
						f.vip.Refresh()
						synctest.Wait()
					}
					event(f)
					synctest.Wait()
					assert.False(t, f.vip.Keeping())
				}
			})
		})
	}
}
