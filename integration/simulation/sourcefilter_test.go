package simulation

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
)

// movesWithin expects that a fault of the owner moves the address once, with a short gap.
func (s script) movesWithin(limit time.Duration, cause func(*cluster, fault) func()) {
	moves, gap := s.watchMoves(), s.watchGap(s.addr)
	undo := cause(s.cluster, s.on(s.owner()))
	s.neverTwo(10 * sec)
	assert.Equal(s.t, 1, moves())
	assert.Less(s.t, gap(), limit)
	undo()
	time.Sleep(3 * sec)
}

// failsOverAsUsual expects the times of a plain switch at a planned move, a kill and a power loss.
func (s script) failsOverAsUsual() {
	s.movesWithin(20*ms, drain)
	s.movesWithin(20*ms, forLong(kill))
	s.replacedWithin(tolerated + 100*ms)()
}

func TestBehindASourceFilter(t *testing.T) {
	inEachMode(t, 1, func(t *testing.T, seed uint64, cfg config.Config) {
		s := newScript(t, seed, cfg, 3)
		s.behind(filtersSources)
		s.perform(func() {
			time.Sleep(20 * sec) // the standbys check the network
			s.failsOverAsUsual()
			assert.Zero(t, strings.Count(s.log.String(), "the network drops probes"))
		})
	})
}

func TestReplacedOwnerReturnsBehindASourceFilter(t *testing.T) {
	cuts := []time.Duration{1500 * ms, 15 * sec}
	inEachMode(t, len(cuts), func(t *testing.T, seed uint64, cfg config.Config) {
		s := newScript(t, seed, cfg, 3)
		s.behind(filtersSources)
		s.perform(func() {
			old := s.owner()
			back := s.isolate(old)
			time.Sleep(cuts[seed])
			s.expectYield(old, back, yieldsWithin)
		})
	})
}

func TestSourceFilterIsAddedLater(t *testing.T) {
	lineupSetting{failover: true}.run(t, 3, func(_ *testing.T, l lineup) {
		l.locked(func() { l.behind(filtersSources) })
		time.Sleep(25 * sec)
		l.consul.StopServers(12 * sec)
		l.stays(20 * sec)
		l.failsOverAsUsual()
	})
}

// A host with proxy ARP would answer the copy of a probe, and look like an owner.
func TestProxyARPWithoutASourceFilter(t *testing.T) {
	proxies := []int{1, 3}
	inVariants(t, len(proxies), func(t *testing.T, seed uint64) {
		s := newScript(t, seed, shippedFailover(), 3)
		for _, h := range s.hosts[:proxies[seed]] {
			h.kernel.proxyARP = true
		}
		s.perform(func() {
			owner, _ := s.ownershipOf(s.base.VIPs[0])
			owner.host.consul.Cut(false)
			resume := switchStalls(s.cluster, s.on(owner.host))
			time.Sleep(3 * sec)
			resume()
			time.Sleep(sec)
			assert.True(t, owner.lasts(), "the owner has taken a proxy for its successor")
			owner.host.consul.Heal()
			time.Sleep(20 * sec)
			s.failsOverAsUsual()
		})
	})
}

func TestFramesAtRest(t *testing.T) {
	for name, kind := range map[string]suppression{"floods": floods, "filters": filtersSources} {
		t.Run(name, func(t *testing.T) {
			lineupSetting{suppression: kind}.run(t, 3, func(t *testing.T, l lineup) {
				for range 65 {
					sent := map[mac]int{}
					beyond := l.framesIn(sec, func(f *frame) bool {
						if !f.isPing() {
							sent[f.from]++
						}
						return sent[f.from] > 5
					})
					assert.Zero(t, beyond, "ARP frames in a second: %v", sent)
				}
			})
		})
	}
}

// The successor has never seen the record. The owner's member key must tell it whom to ask, and to wait for its pause.
func TestDeletedKeyOfAKilledOwnerThatStalls(t *testing.T) {
	lineupSetting{misses: 100, deadMan: 15 * sec}.run(t, 2, func(t *testing.T, l lineup) {
		start := l.stopProcess(l.line[0])
		defer forLong(kill)(l.cluster, l.on(l.holder))()
		l.awaitLockChange(fault{lasts: 10 * sec})
		keyDeleted(l.cluster, l.on(l.holder))
		probed := l.net.sent.watch(func(f *frame) bool { return f.probes() && f.target == l.addr })
		defer probed.stop()
		start()
		time.Sleep(900 * ms)
		assert.Empty(t, probed.came, "the proof has begun before the stall")
		l.stallFor(l.holder, 2*sec)
		assert.NotEmpty(t, probed.came, "no proof has begun during the stall")
		l.neverTwo(10 * sec)
		assert.Same(t, l.line[0], l.owner())
	})
}
