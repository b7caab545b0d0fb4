package vip

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
	"github.com/consul-vip/consul-vip/netif"
)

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
