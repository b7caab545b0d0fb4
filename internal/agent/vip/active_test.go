package vip

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/agent/binding"
	"github.com/consul-vip/consul-vip/internal/agent/link"
	"github.com/consul-vip/consul-vip/lease/kv"
	"github.com/consul-vip/consul-vip/netif"
)

var ownMAC = net.HardwareAddr{2, 0, 0, 0, 0, 1}

func TestAddressTakenByAnotherProgram(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		f.vip.notifications.set(mayBeForeign) // from before the address was bound
		o := f.serve(t, free, func(stopper) {
			f.vip.notifications.set(mayBeForeign) // the other program has removed it since
			synctest.Wait()
			f.mu.Lock()
			f.takenErr = &netif.ForeignError{Addr: f.vip.Config().Addr(), Interface: "eth0"}
			f.mu.Unlock()
			f.vip.notifications.set(mayBeForeign)
		})
		assert.Equal(t, foreign, o.how)
		assert.True(t, o.result().Unclean)
		assert.Equal(t, bindsAndReleases, f.recorded())
		f.vip.fitness.RecheckForeign()
		require.Equal(t, kv.Meaning{Kind: kv.OtherProgram, Interface: "eth0"}, kv.MeaningOf(f.vip.Ineligible()), "also during the back-off")
		synctest.Sleep(shortestBackOff)
		require.NoError(t, f.contender.last().Ineligible, "unbinding has removed it")
	})
}

func TestAnnounceOnlyWhileCertain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		f.serve(t, free, func(stop stopper) {
			assert.True(t, f.Announcement().MayAnnounce())
			f.pause(2 * time.Second)
			assert.False(t, f.Announcement().MayAnnounce(), "before the next refresh")
			time.Sleep(time.Second)
			assert.False(t, f.Announcement().MayAnnounce(), "while Consul has not confirmed the lock")
			f.confirm()
			synctest.Wait()
			assert.True(t, f.Announcement().MayAnnounce())
			f.deadline.Store(int64(f.Now()))
			assert.False(t, f.Announcement().MayAnnounce(), "at the hold deadline")
			stop(stopped)
			synctest.Wait()
			assert.False(t, f.Announcement().MayAnnounce())
		})
	})
}

// changePorts reports a change of the ports of a bond below the link.
func (f *fakeVIP) changePorts(changes int) {
	f.vip.Link().Update(netif.LinkChanged{Up: true, HardwareAddr: ownMAC, PortChanges: changes})
	synctest.Wait()
}

func TestAnnouncedAgainWhenThePortsOfABondChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		f.serve(t, free, func(stop stopper) {
			for _, changes := range []int{0, 1, 1, 3} {
				f.changePorts(changes)
			}
			assert.Equal(t, []string{"bind", "bound", "announce", "announce again", "announce again"}, f.recorded())
			stop(stopped)
		})
	})
}

func TestCarrier(t *testing.T) {
	down := netif.LinkChanged{Index: 7, HardwareAddr: ownMAC}
	up := down
	up.Up = true
	t.Run("a short loss", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeVIP(nil)
			f.serve(t, free, func(stop stopper) {
				f.vip.Link().Update(down)
				time.Sleep(link.CarrierDebounce - time.Millisecond)
				f.vip.Link().Debounce()
				f.vip.Link().Update(up)
				synctest.Sleep(time.Minute)
				assert.Equal(t, []string{"bind", "bound", "announce", "announce again"}, f.recorded())
				stop(stopped)
			})
		})
	})
	t.Run("a longer loss", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeVIP(nil)
			o := f.serve(t, free, func(stopper) {
				f.vip.Link().Update(down)
				time.Sleep(link.CarrierDebounce)
				f.vip.Link().Debounce()
			})
			assert.Equal(t, linkDown, o.how)
		})
	})
}

// A change of the configuration neither unbinds an active address nor restarts its
// announcements.
func TestChangesWhileActive(t *testing.T) {
	for name, test := range map[string]func(t *testing.T, f *fakeVIP){
		"dead_man": func(t *testing.T, f *fakeVIP) {
			time.Sleep(quietEnds + binding.RefreshInterval - 1)
			before := len(f.refreshes())
			f.reconfigure(func(c *config.VIP) { c.DeadMan = 9 * time.Second })
			time.Sleep(binding.RefreshInterval)
			f.reconfigure(func(c *config.VIP) { c.DeadMan = 2 * time.Second })
			synctest.Sleep(binding.RefreshInterval)
			assert.Equal(t, []time.Duration{5 * time.Second, 9 * time.Second, 2 * time.Second}, f.refreshes()[before-1:],
				"the next refresh uses the new one")
		},
		"announce": func(t *testing.T, f *fakeVIP) {
			f.reconfigure(func(c *config.VIP) { c.Announce = config.Announce{Interval: 7 * time.Second, Jitter: 1} })
			synctest.Wait()
			assert.Equal(t, announcer.Schedule{Interval: 7 * time.Second, Jitter: 1}, f.Announcement().Schedule())
		},
		"on_conflict": func(t *testing.T, f *fakeVIP) {
			f.reconfigure(func(c *config.VIP) { c.OnConflict = config.ConflictLog })
			f.claim(strangerMAC)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeVIP(nil)
				f.serve(t, free, func(stop stopper) {
					test(t, f)
					assert.Equal(t, []string{"bind", "bound", "announce"}, f.recorded())
					stop(stopped)
				})
			})
		})
	}
}

// Another program changes the default route or a container bridge. That must not disturb an active address.
func TestIdentityChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		f.serve(t, free, func(stop stopper) {
			for i := range 10 {
				f.vip.Link().SetIdentity(netif.Identity{MACs: []net.HardwareAddr{ownMAC, {2, 0, 0, 0, 1, byte(i)}}})
				time.Sleep(time.Second)
			}
			assert.Equal(t, []string{"bind", "bound", "announce"}, f.recorded())
			stop(stopped)
		})
	})
}
