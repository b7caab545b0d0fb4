package vip

import (
	"context"
	"errors"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/agent/binding"
	"github.com/consul-vip/consul-vip/internal/agent/hook"
	"github.com/consul-vip/consul-vip/internal/agent/link"
	"github.com/consul-vip/consul-vip/internal/report/status"
	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
	"github.com/consul-vip/consul-vip/lease"
	"github.com/consul-vip/consul-vip/lease/kv"
	"github.com/consul-vip/consul-vip/netif"
)

func TestLockNamesTheOwner(t *testing.T) {
	f := newFakeVIP(func(c *config.VIP) { c.Priority = 7 })
	f.vip.env.process = kv.Owner{AllocID: "c0ffee", Job: "consul-vip"}
	terms := f.vip.terms()
	assert.Equal(t, "10.77.0.100", f.vip.lock().Name)
	assert.Equal(t, 7, terms.Priority)
	assert.Equal(t, kv.Owner{
		Interface: "eth0", MAC: "02:00:00:00:00:01", AllocID: "c0ffee", Job: "consul-vip",
	}, terms.Owner)
}

// A change of the configuration reaches the lock in any state of the VIP.
func TestChangeIsNotLost(t *testing.T) {
	priority := func(n int) func(*config.VIP) { return func(c *config.VIP) { c.Priority = n } }
	for name, prepare := range map[string]func(t *testing.T, f *fakeVIP){
		"before run": func(*testing.T, *fakeVIP) {},
		"standby": func(t *testing.T, f *fakeVIP) {
			ctx, cancel := context.WithCancel(context.Background())
			go func() { _ = f.vip.Run(ctx) }()
			synctest.Wait()
			t.Cleanup(cancel)
		},
		"while the link is down": func(t *testing.T, f *fakeVIP) {
			f.vip.Link().Update(netif.LinkChanged{Index: 7, HardwareAddr: ownMAC})
			time.Sleep(link.CarrierDebounce)
			f.vip.Link().Debounce()
			f.vip.Update()
			require.ErrorIs(t, f.contender.last().Ineligible, link.ErrDown)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeVIP(nil)
				prepare(t, f)
				f.reconfigure(priority(7))
				assert.Equal(t, 7, f.contender.last().Priority)
				sets := f.contender.sets
				f.reconfigure(func(c *config.VIP) { c.DeadMan = time.Minute })
				assert.Equal(t, sets, f.contender.sets, "dead_man does not concern the lock")
			})
		})
	}
}

// After Close, the VIP must not update its lock, which another VIP may contend for by then.
func TestNoChangeAfterClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		f.vip.fitness.BackOff(errTest)
		f.vip.Close()
		sets := f.contender.sets
		f.vip.Update()
		synctest.Sleep(time.Minute)
		assert.Equal(t, sets, f.contender.sets)
		assert.True(t, f.contender.closed)
	})
}

// The remaining times in an owner's status count down, and disappear when the address is released.
func TestLocalStatusOfAnOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		f.deadline.Store(int64(9 * time.Second))
		assert.Nil(t, f.vip.Status().HoldLeft)
		f.serve(t, free, func(stop stopper) {
			s := f.vip.Status()
			assert.Equal(t, "active", s.State)
			require.NotNil(t, s.HoldLeft)
			assert.LessOrEqual(t, s.HoldLeft.Duration(), 9*time.Second)
			require.NotNil(t, s.LifetimeLeft)
			assert.Equal(t, f.vip.Config().DeadMan, s.LifetimeLeft.Duration())
			time.Sleep(3500 * time.Millisecond)
			later := f.vip.Status()
			assert.Equal(t, 3500*time.Millisecond, s.HoldLeft.Duration()-later.HoldLeft.Duration())
			assert.LessOrEqual(t, later.LifetimeLeft.Duration(), f.vip.Config().DeadMan)
			assert.Positive(t, later.LifetimeLeft.Duration())
			stopAtOnce(stop)
		})
		s := f.vip.Status()
		assert.Equal(t, "releasing", s.State)
		assert.Nil(t, s.HoldLeft)
		assert.Nil(t, s.LifetimeLeft)
		var states []state
		for _, tr := range f.vip.env.transitions.List() {
			states = append(states, state(tr.From), state(tr.To))
		}
		assert.Equal(t, []state{"", stateAcquired, stateAcquired, stateActive, stateActive, stateReleasing}, states)
	})
}

// TestCountsOfAHold is the table of how a hold may begin and end.
func TestCountsOfAHold(t *testing.T) {
	for name, test := range map[string]struct {
		begins succession
		end    func(f *fakeVIP, stop stopper)
		want   []status.Reason
	}{
		"a stop":      {free, func(_ *fakeVIP, stop stopper) { stopAtOnce(stop) }, []status.Reason{status.Acquired, status.Released}},
		"a lost lock": {free, func(_ *fakeVIP, stop stopper) { stop(lease.End{Kind: lease.LockLost, Reason: lease.ErrLockLost}) }, []status.Reason{status.Acquired, status.Lost}},
		"a conflict":  {free, func(f *fakeVIP, _ stopper) { f.claim(strangerMAC) }, []status.Reason{status.Acquired, status.Conflict}},
		"a handover":  {succession{previous: kv.Record{State: kv.RecordHandover, From: "h2"}}, func(_ *fakeVIP, stop stopper) { stopAtOnce(stop) }, []status.Reason{status.Transferred, status.Released}},
		"a dead host": {succession{victim: &victim{node: "h2"}}, func(_ *fakeVIP, stop stopper) { stopAtOnce(stop) }, []status.Reason{status.TookFromDead, status.Released}},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeVIP(nil)
			f.serve(t, test.begins, func(stop stopper) {
				fact := f.vip.Status()
				assert.True(t, fact.Serving, name)
				test.end(f, stop)
			})
			var want [status.Reasons]uint64
			for _, r := range test.want {
				want[r] = 1
			}
			fact := f.vip.Status()
			assert.Equal(t, want, fact.Transitions, name)
			assert.False(t, fact.Serving, name)
		})
	}
}

// An address that waits for Consul to confirm its lock never counts as stuck.
func TestWaitingForConsulIsNotStuck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(func(c *config.VIP) { c.OnConflict = config.ConflictContend })
		f.vip.alive = f.vip.env.loops.Add("vip")
		f.keys = fixture.KeysWith(map[string][2]string{"p/.members/h2": {`{"node":"h2","links":[{"interface":"eth0","macs":["` + strangerMAC.String() + `"]}]}`, "s2"}})
		f.serve(t, free, func(stop stopper) {
			f.silent.Store(true)
			f.claim(strangerMAC)
			time.Sleep(10 * time.Minute)
			require.Empty(t, f.vip.env.loops.Stuck())
			stopAtOnce(stop)
		})
	})
}

// After a failure on this host, the status shows the remaining back-off.
func TestLocalStatusDuringABackOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		f.vip.fitness.BackOff(errors.New("too slow"))
		time.Sleep(shortestBackOff / 4)
		one := f.vip.Status()
		assert.Equal(t, "too slow", one.Ineligible)
		assert.Equal(t, status.Left(shortestBackOff*3/4), one.BackoffLeft)
		time.Sleep(shortestBackOff)
		one = f.vip.Status()
		assert.True(t, one.Eligible)
		assert.Nil(t, one.BackoffLeft)
	})
}

// An owner is reported as stuck if a request to the kernel hangs.
func TestStuckOwner(t *testing.T) {
	release := make(chan struct{})
	synctest.Test(t, func(t *testing.T) {
		release = make(chan struct{})
		f := newFakeVIP(nil)
		f.vip.alive = f.vip.env.loops.Add("vip 10.77.0.100")
		f.serve(t, free, func(stop stopper) {
			time.Sleep(10 * time.Minute)
			require.Empty(t, f.vip.env.loops.Stuck())
			f.mu.Lock()
			f.onRefresh = func() { <-release }
			f.mu.Unlock()
			time.Sleep(time.Minute)
			require.Len(t, f.vip.env.loops.Stuck(), 1)
			require.Equal(t, "vip 10.77.0.100", f.vip.env.loops.Stuck()[0].Name)
			f.mu.Lock()
			f.onRefresh = nil
			f.mu.Unlock()
			close(release)
			synctest.Wait()
			stopAtOnce(stop)
		})
		require.Empty(t, f.vip.env.loops.Stuck())
	})
}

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

func TestEventsOfTheKernel(t *testing.T) {
	v := newFakeVIP(nil).vip
	v.OnRemoved(8) // from another interface
	assert.False(t, v.notifications.take(mayBeRemoved))
	v.OnRemoved(7)
	v.OnForeign()
	assert.True(t, v.notifications.take(mayBeRemoved))
	assert.True(t, v.notifications.take(mayBeForeign))
}
