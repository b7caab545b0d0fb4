package simulation

import (
	"net/http"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
)

// partition separates some hosts from all other stations. They still hear each other.
func (s script) partition(hosts ...*host) (heal func()) {
	var end func()
	s.locked(func() {
		for _, h := range hosts {
			s.net.segment.sides[h.kernel.mac] = true
		}
		end = s.excuseSplit()
		s.net.look()
	})
	return func() {
		s.locked(func() {
			clear(s.net.segment.sides)
			s.net.look()
			end()
		})
	}
}

// withLastInLine returns the owner and its last standby. In one rack, they are each other's witness when its uplink fails.
func (s script) withLastInLine(owner *host) []*host {
	line := slices.Collect(s.readKeys().Line(s.addr.String(), owner.name))
	return []*host{owner, s.named(line[len(line)-1].Node)}
}

// moveTo gives a host the address, by draining the others for a while.
func (s script) moveTo(h *host) {
	defer time.Sleep(5 * sec)
	for _, other := range s.standbysOf(h) {
		defer drain(s.cluster, s.on(other))()
	}
	time.Sleep(5 * sec)
}

// expectOneOwner heals a partition with an owner on each side. The old one must yield within a time.
func (s script) expectOneOwner(old *host, heal func(), within time.Duration) {
	assert.Len(s.t, s.ownersOf(s.addr), 2, "the owners before the partition heals")
	heal()
	time.Sleep(within)
	successor, alone := s.ownershipOf(s.base.VIPs[0])
	time.Sleep(3 * sec)
	assert.True(s.t, alone && successor.host != old && successor.lasts(), "the successor is not the only owner after %s", within)
}

// returnTime is how long docs/reference/failures.md lets a replaced owner answer after its return.
func returnTime(v config.VIP) time.Duration {
	if v.OnOutage.FailsOver() {
		return 500 * ms
	}
	return yieldsWithin
}

// The cut is too short for the owner to notice, and no broadcast tells it of its successor.
func TestShortCutBehindASwitch(t *testing.T) {
	inEachMode(t, 1, func(t *testing.T, seed uint64, cfg config.Config) {
		s := newScript(t, seed, cfg, 3)
		s.behind(dropsProbes)
		s.perform(func() {
			old := s.owner()
			defer cutOff(old)()
			heal := s.partition(old)
			time.Sleep(tolerated + 300*ms)
			s.expectOneOwner(old, heal, returnTime(cfg.VIPs[0]))
		})
	})
}

// The owner has a witness all along, so it does not doubt. Its successor has to notice the return.
func TestRackReturns(t *testing.T) {
	cuts, switches := []time.Duration{12 * sec, 22 * sec}, []suppression{floods, dropsProbes}
	inEachMode(t, len(cuts), func(t *testing.T, seed uint64, cfg config.Config) {
		s := newScript(t, seed, cfg, 4)
		s.behind(switches[seed])
		s.perform(func() {
			rack := s.withLastInLine(s.owner())
			defer cutOff(rack...)()
			heal := s.partition(rack...)
			time.Sleep(cuts[seed])
			s.expectOneOwner(rack[0], heal, returnTime(cfg.VIPs[0]))
		}, exitLost)
	})
}

// No host check notices the keeper's return, and its broadcast probes find nobody. The two members know each other, so no excuse
// applies. The seeds give the keeper the smaller and the greater MAC.
func TestKeeperMeetsTheHolderBehindASwitch(t *testing.T) {
	for name, tt := range map[string]struct{ healsAfter, within time.Duration }{
		"during the first announcements": {400 * ms, rivalsMeet},
		"after the first announcements":  {5 * sec, 11*sec + rivalsMeet},
	} {
		t.Run(name, func(t *testing.T) {
			inVariants(t, 2, func(t *testing.T, seed uint64) {
				cfg := shippedConfig()
				cfg.VIPs[0].Prefix = netip.PrefixFrom(newOwnAddrs(50).v6, 128)
				cfg.VIPs[0].OnOutage, cfg.VIPs[0].HostCheck.Misses = config.OutageKeep, 0
				s := newScript(t, seed, cfg, 3)
				s.behind(dropsProbes)
				s.perform(func() {
					keeper := s.hosts[2*seed]
					s.moveTo(keeper)
					defer cutOff(keeper)()
					heal := s.splitOff(keeper.kernel)
					eventually(time.Minute, func() bool { return len(s.ownersOf(s.addr)) == 2 })
					time.Sleep(tt.healsAfter)
					s.expectOneOwner(keeper, heal, tt.within)
				})
			})
		})
	}
}

// A standby has lost Consul without knowing it yet, so only a signal tells it of a move. The new owner then pauses for less than
// the host check tolerates. The previous owner's release must not be enough for a bid.
func TestPauseAfterAMoveThatAStandbyHasMissed(t *testing.T) {
	lineupSetting{failover: true, misses: 190}.inEachFamily(t, 3, func(t *testing.T, l lineup) {
		next, standby := l.line[0], l.line[1]
		standby.consul.Cut(false)
		defer standby.consul.Heal()
		defer drain(l.cluster, l.on(l.holder))()
		time.Sleep(sec)
		assert.True(t, l.owner() == next, "the address has not moved")
		defer hostStalls(l.cluster, fault{host: l.indexOf(next)})()
		assert.False(t, eventually(4500*ms, func() bool { return l.has(standby) }), "the standby has bound the address")
	})
}

// The standby's last keys lack the lock, so it does not know the killed owner. Its host still gets the pause that the host check tolerates.
func TestPauseOfAnOwnerThatTheKeysDoNotName(t *testing.T) {
	lineupSetting{failover: true, misses: 190}.inEachFamily(t, 2, func(t *testing.T, l lineup) {
		standby := l.line[0]
		l.replace(standby, terminate) // the new process has heard no takeover
		defer forLong(kill)(l.cluster, l.on(l.holder))()
		defer hostStalls(l.cluster, fault{host: l.indexOf(l.holder)})()
		standby.setFate(func(r simconsul.Request) (fate simconsul.Fate) { // it must not get the lock
			if r.Path == "/v1/txn" {
				fate.Status = http.StatusInternalServerError
			}
			return fate
		})
		defer standby.setFate(nil)
		keyDeleted(l.cluster, l.on(l.holder))
		time.Sleep(50 * ms)
		defer cutOff(standby)()
		assert.False(t, eventually(4*sec, func() bool { return l.has(standby) }), "the standby has bound the address")
		assert.True(t, eventually(10*sec, func() bool { return l.has(standby) }), "the standby has not taken over")
	})
}
