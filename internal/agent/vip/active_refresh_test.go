package vip

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
	"github.com/consul-vip/consul-vip/lease"
	"github.com/consul-vip/consul-vip/netif"
)

func TestLifetimeEndsBeforeTheHoldDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		f.deadline.Store(int64(7500 * time.Millisecond))
		f.serve(t, free, func(stop stopper) {
			synctest.Sleep(7500 * time.Millisecond)
			assert.False(t, f.Announcement().MayAnnounce())
			stop(lease.End{Kind: lease.SessionLost, Reason: lease.ErrSessionLost})
		})
		s := time.Second
		assert.Equal(t, []time.Duration{5 * s, 6 * s, 4 * s, 3 * s, 2 * s, 1 * s}, f.refreshes(), "the quiet period skips only one refresh")
	})
}

// After a pause an address that is still there is extended until the hold deadline,
// as long as Consul does not answer.
func TestExtendedWhileNotCertain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		f.silent.Store(true)
		f.serve(t, free, func(stop stopper) {
			time.Sleep(time.Millisecond)
			f.pause(2 * time.Second)
			synctest.Sleep(20 * time.Second)
			assert.Len(t, f.refreshes(), 21)
			assert.Equal(t, []string{"bind", "bound", "announce"}, f.recorded())
			stop(stopped)
		})
	})
}

// While the lock is not certain nothing is added to the kernel.
func TestNothingIsAddedWhileNotCertain(t *testing.T) {
	for name, test := range map[string]func(f *fakeVIP){
		"the lifetime has ended in a pause": func(f *fakeVIP) {
			f.pause(6 * time.Second)
			f.missing = true
		},
		"another program has removed it": func(f *fakeVIP) {
			f.pause(2 * time.Second)
			f.missing = true
		},
		"the lifetime ends during the act": func(f *fakeVIP) {
			f.pause(2 * time.Second)
			f.onRefresh = func() {
				f.asleep.Add(int64(4 * time.Second))
				f.onRefresh = nil
			}
		},
		"paused during the act, which adds it": func(f *fakeVIP) {
			f.missing = true
			f.onRefresh = func() {
				f.pause(2 * time.Second)
				f.onRefresh = nil
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeVIP(nil)
				f.serve(t, free, func(stop stopper) {
					time.Sleep(time.Millisecond)
					f.mu.Lock()
					test(f)
					f.mu.Unlock()
					synctest.Sleep(3 * time.Second)
					assert.Equal(t, []string{"bind", "bound", "announce", "unbind"}, f.recorded())
					assert.False(t, f.Announcement().MayAnnounce())
					f.confirm()
					synctest.Wait()
					assert.Equal(t, []string{"bind", "bound", "announce", "unbind", "bind", "announce again"}, f.recorded(),
						"as soon as the lock is certain")
					assert.True(t, f.Announcement().MayAnnounce())
					assert.Empty(t, fixture.Logged(f.log.String(), "another program removed the address, bound it again", "times"))
					stop(stopped)
				})
			})
		})
	}
}

// If the kernel answers a refresh only after the lifetime has ended, the hold goes on, and no other program is blamed for
// the removal.
func TestSlowKernelWhileActive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		f.serve(t, free, func(stop stopper) {
			f.mu.Lock()
			f.onRefresh = func() { time.Sleep(8 * time.Second) }
			f.mu.Unlock()
			synctest.Sleep(time.Minute)
			assert.Greater(t, f.lapses, rebindLimit)
			assert.NotContains(t, f.recorded(), "unbind")
			assert.NotContains(t, f.log.String(), "another program")
			stop(stopped)
			time.Sleep(8 * time.Second)
		})
	})
}

// The lifetime ends although the process runs: a question to the kernel was held up. If Consul is silent,
// another host may have the address by then.
func TestALapsedAddressIsBoundWhenConsulHasConfirmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		f.serve(t, free, func(stop stopper) {
			f.silent.Store(true)
			f.onConfirm = func() { f.uncertain.Store(true) } // until Consul answers
			f.asleep.Add(int64(4100 * time.Millisecond))     // the first refresh comes 0.1 s late
			f.mu.Lock()
			f.missing = true
			f.mu.Unlock()
			synctest.Sleep(10 * time.Second)
			assert.Len(t, f.refreshes(), 1, "nothing is added")
			assert.False(t, f.Announcement().MayAnnounce())
			f.silent.Store(false)
			f.confirm()
			synctest.Wait()
			assert.Len(t, f.refreshes(), 2)
			assert.True(t, f.Announcement().MayAnnounce())
			stop(stopped)
		})
	})
}

// The session ends just after Consul has confirmed the lock, and the next holder probes before this process reads that answer.
func TestALapsedAddressIsNotBoundAfterTheNextHoldersProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		f.serve(t, free, func(stop stopper) {
			time.Sleep(time.Millisecond)
			f.pause(6 * time.Second)
			synctest.Sleep(3 * time.Second)
			f.ProbedAt = time.Now()
			f.silent.Store(true)
			f.confirm()
			synctest.Wait()
			assert.Equal(t, []string{"bind", "bound", "announce", "unbind", "confirm"}, f.recorded())
			stop(stopped)
		})
	})
}

func TestRemovedAddressIsBoundAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		f.serve(t, free, func(stop stopper) {
			began := time.Now()
			f.remove()
			synctest.Wait()
			assert.Zero(t, time.Since(began))
			assert.Equal(t, []string{"bind", "bound", "announce", "announce again"}, f.recorded())
			f.vip.notifications.set(mayBeRemoved) // after our own Unbind or a Resync: the address is there
			synctest.Wait()
			assert.Equal(t, []string{"bind", "bound", "announce", "announce again"}, f.recorded())
			stop(stopped)
		})
	})
}

func TestRepeatedlyRemovedAddressIsLost(t *testing.T) {
	for pause, lost := range map[time.Duration]bool{10 * time.Second: true, 20 * time.Second: false} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeVIP(nil)
			o := f.serve(t, free, func(stop stopper) {
				for range rebindLimit {
					time.Sleep(pause)
					f.remove()
					synctest.Wait()
				}
				if !lost {
					stop(stopped)
				}
			})
			if lost {
				assert.Equal(t, addressLost, o.how)
				require.ErrorIs(t, o.err, ErrAddressLost)
				assert.Len(t, f.hooks.Take(), 1+(rebindLimit-1)+1, "acquired, rebound for all removals but the last, and lost")
			}
		})
	}
}

// The kernel has no memory for one answer.
func TestRefreshWithoutMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		o := f.serve(t, free, func(stop stopper) {
			f.mu.Lock()
			f.refreshErr = unix.ENOBUFS
			f.mu.Unlock()
			time.Sleep(3 * time.Second)
			stop(stopped)
		})
		assert.Equal(t, holdEnded, o.how)
	})
}

func TestReconfigurations(t *testing.T) {
	for name, test := range map[string]struct {
		every   time.Duration
		fatalAt int // the removal that is one too many; 0: none of a hundred
	}{
		"a program that undoes every bind": {time.Millisecond, 33},
		"one that looks every second":      {time.Second, 9},
		"every ten seconds":                {10 * time.Second, 5},
		"four times a minute":              {15 * time.Second, 0},
	} {
		var r reconfigurations
		fatalAt := 0
		for i := 1; i <= 100 && fatalAt == 0; i++ {
			if r.add(time.Duration(i)*test.every) && r.tooMany() {
				fatalAt = i
			}
		}
		assert.Equal(t, test.fatalAt, fatalAt, name)
	}
}

// NetworkManager removes the address several times in each activation.
func TestAReconfigurationCountsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		o := f.serve(t, free, func(stop stopper) {
			for range rebindLimit - 1 {
				for range 4 {
					f.remove()
					time.Sleep(20 * time.Millisecond)
				}
				time.Sleep(5 * time.Second)
			}
			stop(stopped)
		})
		assert.Equal(t, holdEnded, o.how)
		assert.Len(t, fixture.Logged(f.log.String(), "another program removed the address, bound it again", "times"), rebindLimit-1)
		assert.EqualValues(t, rebindLimit-1, f.vip.events.rebinds.Load())
	})
}

// disableIPv6 removes the address, and makes the kernel refuse it for a while.
func (f *fakeVIP) disableIPv6(d time.Duration) {
	until := time.Now().Add(d)
	f.mu.Lock()
	f.onRefresh = func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		if time.Now().Before(until) {
			f.refreshErr = netif.ErrIPv6Disabled
		}
	}
	f.mu.Unlock()
	f.remove()
}

func TestIPv6DisabledForAMoment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		o := f.serve(t, free, func(stop stopper) {
			want := []string{"bind", "bound", "announce"}
			for _, d := range []time.Duration{time.Millisecond, 300 * time.Millisecond, 300 * time.Millisecond} {
				f.disableIPv6(d)
				synctest.Sleep(d + disabledRetry)
				want = append(want, "announce again")
				assert.Equal(t, want, f.recorded(), "after %v", d)
			}
			stop(stopped)
		})
		assert.Equal(t, holdEnded, o.how)
	})
}

func TestIPv6DisabledForGood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		o := f.serve(t, free, func(stopper) {
			f.disableIPv6(time.Hour)
			synctest.Sleep(disabledTolerance + disabledRetry)
			assert.Contains(t, f.recorded(), "unbind")
		})
		assert.Equal(t, unable, o.how)
		assert.ErrorIs(t, o.err, netif.ErrIPv6Disabled)
	})
}

// The wait gives no right to add an address that has been away.
func TestIPv6EnabledWhileTheLockIsNotCertain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		f.serve(t, free, func(stop stopper) {
			f.disableIPv6(100 * time.Millisecond)
			time.Sleep(50 * time.Millisecond)
			f.pause(2 * time.Second)
			synctest.Sleep(time.Second)
			assert.Equal(t, []string{"bind", "bound", "announce", "unbind"}, f.recorded())
			stop(stopped)
		})
	})
}
