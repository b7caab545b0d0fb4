package simulation

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
)

// inEachMode runs a test with each on_outage and in each family. The host check is slow, which saves processor time.
func inEachMode(t *testing.T, variants int, test func(t *testing.T, seed uint64, cfg config.Config)) {
	for _, mode := range []string{"release", "keep", "failover"} {
		for family, addr := range map[string]netip.Addr{"IPv4": newOwnAddrs(50).v4, "IPv6": newOwnAddrs(50).v6} {
			t.Run(mode+" "+family, func(t *testing.T) {
				inVariants(t, variants, func(t *testing.T, seed uint64) {
					cfg := shippedConfig()
					v := &cfg.VIPs[0]
					v.Prefix, v.OnOutage = netip.PrefixFrom(addr, addr.BitLen()), config.OnOutage(mode)
					test(t, seed, cfg)
				})
			})
		}
	}
}

// watchAnnouncement waits for a host's process to announce the address. With IPv6 its kernel's answer to a probe looks the same.
func (s script) watchAnnouncement(h *host) *occasion[*frame] {
	return s.net.sent.watch(func(f *frame) bool {
		return f.from == h.kernel.mac && f.announces() && f.sender == s.addr && slices.Contains(slices.Collect(maps.Values(s.net.segment.known)), f)
	})
}

// isolate cuts a host off from the segment and from Consul, where its session survives. back ends only the former.
func (s script) isolate(h *host) (back func()) {
	h.consul.Cut(false)
	return hostStalls(s.cluster, fault{host: s.indexOf(h)})
}

// expectYield checks the return of a replaced owner, and then gives it Consul again.
func (s script) expectYield(old *host, back func(), within time.Duration) {
	defer old.consul.Heal()
	successor, replaced := s.ownershipOf(s.base.VIPs[0])
	wrong := s.watchAnnouncement(old)
	defer wrong.stop()
	back()
	if !assert.True(s.t, replaced, "nobody has taken over") {
		return
	}
	assert.Len(s.t, s.ownersOf(s.addr), 2, "the owner has not stayed bound")
	s.locked(func() { // its kernel answers a client
		if s.addr.Is4() {
			s.net.segment.transmit(newARP(old.kernel.mac, successor.host.kernel.mac, opRequest, s.addr, successor.host.kernel.own.v4))
		}
	})
	time.Sleep(within)
	assert.True(s.t, s.owner() == successor.host, "the successor is not the only owner")
	right := s.watchAnnouncement(successor.host)
	defer right.stop()
	time.Sleep(2 * sec)
	assert.NotEmpty(s.t, right.came, "the successor has not announced the address")
	assert.Empty(s.t, wrong.came, "the replaced owner has announced the address")
	assert.True(s.t, successor.lasts(), "the successor has unbound the address")
}

func TestReplacedOwnerReturns(t *testing.T) {
	cuts := []time.Duration{1500 * ms, 4 * sec, 15 * sec}
	inEachMode(t, len(cuts), func(t *testing.T, seed uint64, cfg config.Config) {
		s := newScript(t, seed, cfg, 3)
		s.perform(func() {
			old, events := s.owner(), s.watchHistory()
			back := s.isolate(old)
			time.Sleep(cuts[seed])
			s.expectYield(old, back, yieldsWithin)
			assert.Regexp(t, "^"+old.name+">h. dead-host$", strings.Join(events(), ", "))
		})
	})
}

// The second move comes after dead_man, when only a running process can still have the address.
func TestReplacedOwnerReturnsAfterASecondMove(t *testing.T) {
	switches := []suppression{floods, dropsProbes, answersProbes}
	inEachMode(t, len(switches), func(t *testing.T, seed uint64, cfg config.Config) {
		s := newScript(t, seed, cfg, 3)
		s.behind(switches[seed])
		s.perform(func() {
			old := s.owner()
			back := s.isolate(old)
			time.Sleep(11 * sec)
			first := s.owner()
			defer drain(s.cluster, s.on(first))()
			time.Sleep(9 * sec)
			assert.True(t, s.owner() != first, "there was no second move")
			within := yieldsWithin
			if switches[seed] != floods {
				within *= 2
			}
			s.expectYield(old, back, within)
		})
	})
}

// A stand-in has no lock to show.
func TestReplacedOwnerReturnsInAnOutage(t *testing.T) {
	lineupSetting{failover: true}.inEachFamily(t, 3, func(_ *testing.T, l lineup) {
		l.consul.StopServers(15 * sec)
		back := l.isolate(l.holder)
		time.Sleep(8 * sec)
		l.expectYield(l.holder, back, yieldsWithin)
	})
}

func TestReplacedOwnerReturnsUnderTheCap(t *testing.T) {
	lineupSetting{maxARPRate: 15}.inEachFamily(t, 3, func(t *testing.T, l lineup) {
		back := l.isolate(l.holder)
		defer l.holder.consul.Heal()
		time.Sleep(18 * sec)
		successor, replaced := l.ownershipOf(l.base.VIPs[0])
		back()
		time.Sleep(3 * sec)
		assert.True(t, replaced && l.owner() == successor.host && successor.lasts(), "the successor is not the only owner")
	})
}

// Behind this switch a keeper hears no announcement, and its probes find nobody. The hold deadline is at about 29 s.
func TestReplacedOwnerWithKeepReturns(t *testing.T) {
	for name, tt := range map[string]struct {
		maxARPRate  int
		cut, within time.Duration
	}{
		"unnoticed":                   {0, tolerated + 200*ms, 1500 * ms},
		"capped, unnoticed":           {15, 3 * sec, 15 * sec},
		"capped, before the deadline": {15, config.DefaultSessionTTL - 3*sec, 3 * sec},
		"capped, after the deadline":  {15, config.DefaultSessionTTL, 0},
	} {
		t.Run(name, func(t *testing.T) {
			inVariants(t, 2, func(t *testing.T, seed uint64) {
				cfg := plainConfig(4)
				cfg.MaxARPRate = tt.maxARPRate
				cfg.VIPs[1].Prefix = netip.PrefixFrom(newOwnAddrs(50).v6, 128)
				for i := range cfg.VIPs {
					v := &cfg.VIPs[i]
					v.Group, v.OnOutage = "g", config.OutageKeep
				}
				s := newScript(t, seed, cfg, 3)
				s.behind(dropsProbes)
				s.perform(func() {
					time.Sleep(20 * sec) // the announcements leave the cap's frames to the host check
					old := s.owner()
					back := s.isolate(old)
					defer old.consul.Heal()
					time.Sleep(tt.cut)
					successor, replaced := s.ownershipOf(cfg.VIPs[0])
					back()
					time.Sleep(tt.within)
					for _, addr := range s.addrs {
						assert.LessOrEqual(t, len(s.ownersOf(addr)), 1, "the owners of %s", addr)
					}
					time.Sleep(10 * sec)
					assert.True(t, replaced && successor.lasts(), "there is no lasting successor")
				})
			})
		})
	}
}

// The owner returns before, during and after the proof of the member that has got its lock.
func TestTakeoverAsTheOwnerReturns(t *testing.T) {
	returns := []time.Duration{0, 450 * ms, 490 * ms, 510 * ms, 550 * ms}
	inEachMode(t, len(returns), func(t *testing.T, seed uint64, cfg config.Config) {
		cfg.VIPs[0].HostCheck.Misses = 0
		s := newScript(t, seed, cfg, 3)
		s.perform(func() {
			old := s.owner()
			back := s.isolate(old)
			defer old.consul.Heal()
			time.Sleep(4 * sec)
			sessionDestroyed(s.cluster, s.on(old))
			time.Sleep(returns[seed])
			wrong := s.watchAnnouncement(old)
			defer wrong.stop()
			back()
			var successor ownership
			for two, began := time.Duration(0), time.Now(); time.Since(began) < 3*sec; time.Sleep(10 * ms) {
				owners := s.ownersOf(s.addr)
				if len(owners) > 1 {
					two += 10 * ms
					assert.LessOrEqual(t, two, yieldsWithin, "two owners")
					assert.Empty(t, wrong.came, "the replaced owner has announced the address")
				}
				if successor.host == nil && !slices.Contains(owners, old) {
					successor, _ = s.ownershipOf(cfg.VIPs[0])
				}
			}
			assert.True(t, s.owner() == old || successor.host != nil && successor.lasts(), "the address has no lasting owner")
		}, exitLost)
	})
}

// expectNoMove stalls the switch, and gives Consul back 5 s later.
func (s script) expectNoMove(stall, announcesWithin time.Duration) {
	var ownerships []ownership
	for _, v := range s.base.VIPs {
		t, _ := s.ownershipOf(v)
		ownerships = append(ownerships, t)
	}
	events, members := s.watchHistory(), s.consul.List(s.keys.Member(""))
	reconnect := s.stallSwitch(stall)
	announcement := s.watchAnnouncement(ownerships[0].host)
	defer announcement.stop()
	time.AfterFunc(5*sec, reconnect)
	_, announced := announcement.await(announcesWithin)
	assert.True(s.t, announced, "a client that has given up on the address is not told")
	assert.Empty(s.t, events())
	assert.Equal(s.t, members, s.consul.List(s.keys.Member("")), "a host has looked unfit")
	for _, t := range ownerships {
		assert.True(s.t, t.lasts(), "%s has left its kernel", t.vip.Addr())
	}
}

func TestSwitchStalls(t *testing.T) {
	stalls := []time.Duration{4 * sec, 15 * sec}
	inEachMode(t, len(stalls), func(t *testing.T, seed uint64, cfg config.Config) {
		s := newScript(t, seed, cfg, 3)
		s.perform(func() { s.expectNoMove(stalls[seed], 500*ms) })
	})
}

func TestSwitchStallsWithOtherSettings(t *testing.T) {
	for name, tt := range map[string]struct {
		addrs, maxARPRate int
		change            func(*config.VIP)
		announcesWithin   time.Duration
	}{
		"strict":         {1, 0, func(v *config.VIP) { v.Takeover = config.TakeoverStrict }, 500 * ms},
		"group":          {3, 0, func(v *config.VIP) { v.Group, v.OnOutage = "g", config.OutageFailover }, 500 * ms},
		"preempt":        {4, 0, func(v *config.VIP) { v.PreemptDelay = config.DefaultPreemptDelay }, 500 * ms},
		"max_arp_rate":   {2, 15, func(*config.VIP) {}, 10 * sec},
		"many addresses": {120, 0, func(v *config.VIP) { v.Group = "g" }, sec},
	} {
		t.Run(name, func(t *testing.T) {
			if race && tt.addrs > 100 {
				t.Skip("takes minutes with the race detector; the smaller group runs the same code with it")
			}
			inVariants(t, 1, func(t *testing.T, seed uint64) {
				cfg := plainConfig(tt.addrs)
				cfg.MaxARPRate = tt.maxARPRate
				for i := range cfg.VIPs {
					tt.change(&cfg.VIPs[i])
				}
				s := newScript(t, seed, cfg, 3)
				s.perform(func() { s.expectNoMove(15*sec, tt.announcesWithin) })
			})
		})
	}
}

// A stall that outlasts the hold deadline is an outage of Consul, and no process has died or failed a check.
func TestHistoryOfALongStall(t *testing.T) {
	inEachMode(t, 1, func(t *testing.T, seed uint64, cfg config.Config) {
		s := newScript(t, seed, cfg, 3)
		s.perform(func() {
			events := s.watchHistory()
			time.AfterFunc(5*sec, s.stallSwitch(35*sec))
			time.Sleep(cfg.Consul.SessionTTL)
			assert.Regexp(t, `^(\S+ (outage|lost-link|vacant),?)+$`, strings.Join(events(), ","))
		}, exitLost)
	})
}

// Consul's gossip may declare the owner failed after a stall, and its Consul agent may then take long to rejoin.
func TestHistoryOfASessionThatEndsAfterAStall(t *testing.T) {
	rejoins := []time.Duration{3 * sec, 30 * sec}
	inEachMode(t, len(rejoins), func(t *testing.T, seed uint64, cfg config.Config) {
		s := newScript(t, seed, cfg, 3)
		s.perform(func() {
			owner, events := s.owner(), s.watchHistory()
			s.stallSwitch(8 * sec)()
			reconnect := cutOff(owner)
			sessionDestroyed(s.cluster, s.on(owner))
			time.Sleep(rejoins[seed])
			reconnect()
			want := "outage"
			if !cfg.VIPs[0].OnOutage.Keeps() && rejoins[seed] >= cfg.Consul.SessionTTL {
				want = "unknown" // the owner has exited before it could write its entry
			}
			assert.Regexp(t, `^(\S+ `+want+`,?)+$`, strings.Join(events(), ","))
		}, exitLost)
	})
}

// The holder's signals are lost while a member stands in, and this switch hides the stand-in from the proof.
func TestHolderStallsInItsTakeover(t *testing.T) {
	inVariants(t, 4, func(t *testing.T, seed uint64) {
		cfg := shippedFailover()
		cfg.VIPs[0].HostCheck.Interval = 400 * ms
		s := newScript(t, seed, cfg, 3)
		s.behind(dropsProbes)
		s.perform(func() {
			old := s.owner()
			line := slices.Collect(s.readKeys().Line(s.addr.String(), old.name))
			holder, standIn := s.named(line[0].Node), s.named(line[1].Node)
			standIn.consul.Cut(false)
			defer standIn.consul.Heal()
			back := hostStalls(s.cluster, fault{host: s.indexOf(holder)})
			defer drain(s.cluster, s.on(old))()
			time.Sleep(2*sec + time.Duration(seed)*50*ms)
			assert.True(t, s.owner() == standIn && s.holderOf(s.addr) == holder, "nobody stands in for the holder")
			time.AfterFunc(120*ms, lineup{script: s}.separate(standIn, holder.kernel.mac)) // one more signal is lost, so that the proof ends first
			back()
			assert.False(t, eventually(sec, func() bool { return len(s.ownersOf(s.addr)) > 1 }), "two owners")
		})
	})
}
