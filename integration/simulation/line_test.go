package simulation

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
)

// A lineup is a script with the hosts in their roles at its beginning.
type lineup struct {
	script
	holder *host
	line   []*host // behind it, the best placed first
}

// A lineupSetting is what a lineup's cluster is like.
type lineupSetting struct {
	ipv6, failover, dropsPings bool
	noHostCheck                bool
	misses                     int           // 0: the default
	deadMan                    time.Duration // 0: the default
	maxARPRate                 int
	suppression                suppression
}

// lineupSettings are each family with and without failover, and a segment where all stations drop pings.
var lineupSettings = map[string]lineupSetting{
	"IPv4": {}, "IPv6": {ipv6: true}, "IPv4 failover": {failover: true}, "IPv6 failover": {ipv6: true, failover: true},
	"no pings": {dropsPings: true},
}

// inEachLineup runs a script with each of the lineupSettings.
func inEachLineup(t *testing.T, hosts int, test func(*testing.T, lineup)) {
	for name, setting := range lineupSettings {
		t.Run(name, func(t *testing.T) { setting.run(t, hosts, test) })
	}
}

func (o lineupSetting) run(t *testing.T, hosts int, test func(*testing.T, lineup)) {
	inVariants(t, 1, func(t *testing.T, seed uint64) {
		cfg := shippedConfig()
		if o.failover {
			cfg = shippedFailover()
		}
		if o.ipv6 {
			cfg.VIPs[0].Prefix = netip.PrefixFrom(newOwnAddrs(50).v6, 128)
		}
		cfg.VIPs[0].DeadMan = cmp.Or(o.deadMan, cfg.VIPs[0].DeadMan)
		cfg.VIPs[0].HostCheck.Misses = cmp.Or(o.misses, cfg.VIPs[0].HostCheck.Misses)
		if o.noHostCheck {
			cfg.VIPs[0].HostCheck.Misses = 0
		}
		cfg.MaxARPRate = o.maxARPRate
		s := newScript(t, seed, cfg, hosts)
		s.behind(o.suppression)
		if o.dropsPings {
			for _, station := range s.net.segment.stations {
				s.dropPings(station.address())
			}
		}
		s.perform(func() {
			l := lineup{script: s, holder: s.owner()}
			for member := range s.readKeys().Line(s.addr.String(), l.holder.name) {
				l.line = append(l.line, s.named(member.Node))
			}
			test(t, l)
		})
	})
}

func (s script) dropPings(station mac) {
	s.net.setFirewall(station, dropAllPings())
}

// separate drops the frames of some stations for a host. It excuses nothing.
func (l lineup) separate(to *host, from ...mac) (heal func()) {
	add := func(n int) {
		l.locked(func() {
			for _, station := range from {
				l.net.segment.cut[[2]mac{station, to.kernel.mac}] += n
			}
			l.net.look()
		})
	}
	add(1)
	return func() { add(-1) }
}

// stays checks that the address has only its owner for a time, who keeps the lock.
func (l lineup) stays(d time.Duration) {
	assert.False(l.t, eventually(d, func() bool { return l.owner() != l.holder }), "the address has left %s", l.holder.name)
	assert.Equal(l.t, l.holder.name, l.ledger.lock(l.keys.Lock(l.addr.String())).Record.Node)
}

// verdicts returns how often a member has taken a host for dead.
func (l lineup) verdicts() int {
	return strings.Count(l.log.String(), "a host does not answer on the wire")
}

// pingsIn waits for a time, and returns for how many of its pings counts is true.
func (l lineup) pingsIn(d time.Duration, counts func(*frame) bool) int {
	return l.framesIn(d, func(f *frame) bool { return f.operation == opPing && counts(f) })
}

// framesIn is pingsIn for all frames.
func (l lineup) framesIn(d time.Duration, counts func(*frame) bool) (n int) {
	defer l.net.sent.watch(func(f *frame) bool {
		if counts(f) {
			n++
		}
		return false
	}).stop()
	time.Sleep(d)
	return
}

// dieTogether cuts the power of the owner and of the first members in line, and expects the next one to take over.
func dieTogether(standbys int, within time.Duration) func(*testing.T, lineup) {
	return func(t *testing.T, l lineup) {
		gap := l.watchGap(l.addr)
		for _, h := range append([]*host{l.holder}, l.line[:standbys]...) {
			defer l.powerOff(h)()
		}
		assert.True(t, eventually(within+sec, func() bool { return l.owner() == l.line[standbys] }), "the next in line has not taken over")
		assert.Less(t, gap(), within)
		t.Log("gap:", gap())
	}
}

func TestTheFirstStandbyDiesToo(t *testing.T) {
	inEachLineup(t, 4, dieTogether(1, 1100*ms))
	t.Run("capped", func(t *testing.T) { lineupSetting{maxARPRate: 40}.run(t, 4, dieTogether(1, 11*sec)) }) // as late as Consul
	t.Run("capped, with fewer misses", func(t *testing.T) {
		lineupSetting{maxARPRate: 40, misses: quickHostCheck.Misses}.run(t, 4, dieTogether(1, 6*sec))
	})
}

func TestTwoStandbysOfTwelveHostsDieToo(t *testing.T) { inEachLineup(t, 12, dieTogether(2, 1800*ms)) }

func TestOneStandbyAloneCannotHearTheOwner(t *testing.T) {
	for _, position := range []int{1, 2} {
		t.Run(fmt.Sprint("behind ", position), func(t *testing.T) {
			inEachLineup(t, 4, func(t *testing.T, l lineup) {
				defer l.separate(l.line[position], l.holder.kernel.mac)()
				l.stays(3 * sec)
				defer cutOff(l.holder)()
				l.stays(3 * sec)
				assert.Equal(t, 1, l.verdicts())
			})
		})
	}
}

func TestOneLivingMemberAheadPreventsAStepIn(t *testing.T) {
	lineupSetting{}.run(t, 6, func(_ *testing.T, l lineup) {
		defer l.separate(l.line[3], l.holder.kernel.mac, l.line[0].kernel.mac, l.line[1].kernel.mac)()
		l.stays(3 * sec)
	})
}

// In some fabrics each switch answers for the gateway.
func TestAStandbyThatHearsOnlyTheGatewayDoesNotStepIn(t *testing.T) {
	inEachLineup(t, 4, func(_ *testing.T, l lineup) {
		defer l.separate(l.line[2], l.holder.kernel.mac, l.line[0].kernel.mac, l.line[1].kernel.mac)()
		l.stays(3 * sec)
	})
}

func TestOnlyADozenCheckAnOwner(t *testing.T) {
	lineupSetting{}.run(t, 20, func(t *testing.T, l lineup) {
		const closely = int(sec / config.DefaultHostCheckInterval)
		pings := l.pingsIn(sec, func(f *frame) bool { return f.to == l.holder.kernel.mac })
		assert.InDelta(t, 2*closely+10*closely/3, pings, 10)
	})
}

func TestEachCheckerWarnsOnceOfASlowWitness(t *testing.T) {
	lineupSetting{}.run(t, 3, func(t *testing.T, l lineup) {
		warningsWith := func(roundTrip time.Duration) int {
			l.locked(func() { l.net.segment.setLag(l.net.gateway.mac, lag{in: roundTrip}) })
			l.stays(8 * sec)
			return strings.Count(l.log.String(), "the witness answers too slowly")
		}
		assert.Equal(t, []int{0, 2, 2, 4}, []int{warningsWith(900 * ms), warningsWith(1200 * ms), warningsWith(0), warningsWith(3 * sec)})
		warningsWith(0)
	})
}
