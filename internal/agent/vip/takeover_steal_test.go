package vip

import (
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/agent/hostwatch"
	"github.com/consul-vip/consul-vip/internal/lib/latest"
	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
	"github.com/consul-vip/consul-vip/lease"
	"github.com/consul-vip/consul-vip/lease/kv"
	"github.com/consul-vip/consul-vip/netif"
)

var (
	memberMAC = net.HardwareAddr{2, 0, 0, 0, 0, 0x33} // of h3
	victimMAC = net.HardwareAddr{2, 0, 0, 0, 0, 2}    // of h2
)

// takenFromH2 returns the facts of a lock that was taken from h2, which was heard last
// a second before.
func takenFromH2(f *fakeVIP) succession {
	t := crashed
	t.victim = &victim{
		node: "h2", host: announcer.Host{MACs: []net.HardwareAddr{victimMAC}}, missSuffices: true,
		dead: hostwatch.Dead{Session: "s2", Since: time.Now().Add(-time.Second), Found: time.Now(), Silent: new(latest.Latest[hostwatch.Miss])},
	}
	missesNow(t.victim)
	return t
}

// missLasts is how long a miss of the host check counts in these tests.
const missLasts = 50 * time.Millisecond

// missesNow lets the host check miss the host.
func missesNow(v *victim) {
	v.dead.Silent.Set(hostwatch.Miss{At: time.Now(), Until: time.Now().Add(missLasts)})
}

// After a steal from a dead host, the address is bound at once, unless some host may still have it.
func TestTakenFromADeadHost(t *testing.T) {
	proof := "prove 02:00:00:00:00:02 for 15s"
	for name, test := range map[string]struct {
		change func(*fakeVIP, *victim)
		calls  []string
	}{
		"certainly dead":       {func(*fakeVIP, *victim) {}, nil},
		"not sure":             {func(_ *fakeVIP, v *victim) { v.missSuffices = false }, []string{proof}},
		"heard meanwhile":      {func(f *fakeVIP, _ *victim) { f.HeardAt = time.Now() }, []string{proof}},
		"heard, then bound":    {func(f *fakeVIP, _ *victim) { f.onConfirm = func() { f.HeardAt = time.Now() } }, []string{"confirm", proof}},
		"refused, then missed": {func(f *fakeVIP, _ *victim) { f.RefusedAt = time.Now().Add(-1) }, nil},
		"missed, then refused": {func(f *fakeVIP, _ *victim) { f.RefusedAt = time.Now().Add(1) }, []string{proof}},
		"heard before death":   {func(f *fakeVIP, v *victim) { f.HeardAt = v.dead.Since }, nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeVIP(nil)
				facts := takenFromH2(f)
				if name == "heard, then bound" {
					f.uncertain.Store(true)
				}
				test.change(f, facts.victim)
				assert.Equal(t, holdEnded, f.serve(t, facts, func(stop stopper) {
					if f.RefusedAt.After(time.Now()) { // the takeover waits for another miss
						synctest.Sleep(missTimeout)
					}
					stopAtOnce(stop)
				}).how)
				assert.Equal(t, with(test.calls, bindsAndReleases), f.recorded())
			})
		})
	}
}

// A host that returns sends nothing unless it is asked. So its silence does not count while this process, and with it the
// host check, is paused.
func TestPausedDuringASteal(t *testing.T) {
	const pause = missTimeout * 2 / 5
	proof := "prove 02:00:00:00:00:02 for 15s"
	for name, test := range map[string]struct {
		then  func(*fakeVIP, *victim)
		calls []string
	}{
		"missed again": {func(_ *fakeVIP, v *victim) { missesNow(v) }, nil},
		"back":         {func(f *fakeVIP, v *victim) { f.HeardAt = time.Now(); v.dead.Silent.Set(hostwatch.Miss{}) }, []string{proof}},
		"no miss":      {func(*fakeVIP, *victim) { time.Sleep(missTimeout) }, []string{proof}},
	} {
		for moment, paused := range map[string]func(*fakeVIP) (calls []string){
			"with the write": func(*fakeVIP) []string {
				time.Sleep(pause)
				return nil
			},
			"before binding": func(f *fakeVIP) []string {
				f.uncertain.Store(true)
				f.onConfirm = func() { time.Sleep(pause) }
				return []string{"confirm"}
			},
		} {
			t.Run(moment+"/"+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := newFakeVIP(nil)
					facts := takenFromH2(f)
					before := paused(f)
					f.serve(t, facts, func(stop stopper) {
						synctest.Sleep(2 * pause)
						assert.Equal(t, before, f.recorded(), "nothing is bound yet")
						test.then(f, facts.victim)
						synctest.Wait()
						stop(stopped)
					})
					assert.Equal(t, slices.Concat(before, test.calls, bindsAndReleases), f.recorded())
				})
			})
		}
	}
}

// An earlier keeper may pause, and be behind a slow link, so a miss counts only after its answer would have arrived.
func TestAStealWaitsForAKeepersLateAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const pause = 800 * time.Millisecond
		f := newFakeVIP(func(c *config.VIP) { c.HostCheck = config.HostCheck{Interval: pause / 32, Misses: 32} })
		onMembersSegment(f)
		f.SuccessorDead = true // no host answers promptly
		steal, began := &takeover{vip: f.vip, succession: new(takenFromH2(f))}, time.Now()
		steal.succession.victim.dead.Silent.Set(hostwatch.Miss{At: began, Until: began.Add(time.Hour)})
		keeper := announcer.Host{Addr: netip.MustParseAddr("10.0.0.13"), MACs: []net.HardwareAddr{memberMAC}}
		require.True(t, steal.proveByMiss(t.Context(), []announcer.Host{keeper}))
		assert.GreaterOrEqual(t, time.Since(began), pause+announcer.UnmeasuredSilence)
		assert.Contains(t, steal.silence.hosts, keeper, "a frame of the keeper must prevent the bind")
	})
}

// The steals of hundreds of locks make timers late, and so delay the next miss.
func TestManyTakeoversOutwaitALateMiss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		victim := takenFromH2(f).victim
		time.Sleep(2 * missLasts)
		const takeovers = 800
		var gaveUp atomic.Int64
		var ended sync.WaitGroup
		for range takeovers {
			ended.Go(func() {
				if !(&takeover{vip: f.vip, succession: &succession{victim: victim}}).proveByMiss(t.Context(), nil) {
					gaveUp.Add(1)
				}
			})
		}
		time.Sleep(missTimeout + 200*time.Millisecond)
		missesNow(victim)
		ended.Wait()
		assert.Positive(t, gaveUp.Load(), "no miss may ever come")
		assert.Less(t, gaveUp.Load(), int64(takeovers/10))
	})
}

func TestWhomALockWasTakenFrom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeVIP(nil)
		f.vip.SetDead(&hostwatch.Dead{Session: "s2"})
		assert.Equal(t, "s2", f.contender.last().Dead)
		held := &lease.Acquisition{Previous: kv.Record{State: kv.RecordHeld, Node: "h2", Session: "s2"}, TookFrom: "h2", Answered: true, Before: crashed.before}
		stolen := func() *victim { return victimOf(held, fixture.OwnerHost, f.vip.lastDead.Load()) }
		assert.True(t, stolen().missSuffices)
		assert.False(t, victimOf(held, kv.Owner{}, f.vip.dead.Load()).missSuffices, "a successor has not described its host")
		held.Before = []kv.Before{h2, h3}
		assert.False(t, stolen().missSuffices, "somebody else was before")
		held.Before, held.Answered = crashed.before, false
		assert.True(t, stolen().missSuffices, "the steal was confirmed late")
		held.Answered, held.Previous.Session = true, "s3"
		assert.False(t, stolen().missSuffices, "the host of another session is dead")
		f.vip.SetDead(nil)
		assert.Empty(t, f.contender.last().Dead)
		held.Previous.Session = "s2"
		assert.True(t, stolen().missSuffices, "the keys have shown the steal before the hold began")
	})
}

var memberGateway = netip.MustParseAddr("10.0.0.254")

// withMembers lets Consul show the member h3 and its MAC.
func withMembers(f *fakeVIP) { f.keys = fixture.OwnedBy(fixture.OwnerHost, "s2", 5) }

// onMembersSegment gives this host an address beside the member h3, and a gateway.
func onMembersSegment(f *fakeVIP) {
	withMembers(f)
	f.vip.Link().SetIdentity(netif.Identity{Addrs: fixture.Prefixes("10.0.0.11/24"), Gateway: memberGateway})
}
