package takeover

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// The two links of a router. Only the second one carries Consul.
const plainLink, consulLink = "eth0", lab.ConsulInterface

// How soon a group must be together on another host. All but the last are far below the 23 s after which an owner with
// "failover" would give up by its session_ttl.
const (
	byConsul  = scene.QuickEnough + time.Second // a group may wait a second before it gathers
	bySignals = 7 * time.Second
	bySession = scene.HoldTime + 2*scene.Slack
)

// TestGroupOnTwoLinks breaks each link of a router in each way. Each case has a lab of its own, in which routers with
// the default on_outage and with "failover" run side by side.
func TestGroupOnTwoLinks(t *testing.T) {
	losesCarrier := (*lab.Host).Unplug
	leadsNowhere := func(h *lab.Host, link string) error { return h.SetPortOf(link, false) }
	for name, test := range map[string]func(*testing.T){
		"Consul's link loses its carrier":                          linkFault{consulLink, losesCarrier, bySession, bySignals}.run,
		"Consul's link leads nowhere":                              linkFault{consulLink, leadsNowhere, bySession, bySignals}.run,
		"other link loses its carrier":                             linkFault{plainLink, losesCarrier, byConsul, byConsul}.run,
		"other link leads nowhere":                                 linkFault{plainLink, leadsNowhere, byConsul, byConsul}.run,
		"other link leads nowhere in an outage":                    linkLeadsNowhereInOutage,
		"either link stalls, or both":                              linksStall,
		"a pair's link without a witness loses its carrier":        pairLosesCarrier,
		"a pair's link without a witness stalls, or leads nowhere": pairFallsSilent,
		"both routers of a pair fail in turn":                      pairFailsInTurn,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			scene.Tries(t, test)
		})
	}
}

// A linkFault breaks one of the owner's links, and says how soon the groups must have moved.
type linkFault struct {
	link                    string
	breaks                  func(h *lab.Host, link string) error
	byDefault, withFailover time.Duration
}

func (f linkFault) run(t *testing.T) {
	l := scene.OwnLab(t, lab.Clients.Cluster())
	plain, failover := startRouters(t, l, "release"), startRouters(t, l, "failover")
	failover.OwnerHeard()
	began := time.Now()
	failover.NoError(f.breaks(l.Servers[0], f.link))
	failover.move(f.link, began, f.withFailover)
	plain.move(f.link, began, f.byDefault)
}

func linkLeadsNowhereInOutage(t *testing.T) {
	r := startRouters(t, scene.OwnLab(t, lab.Clients.Cluster()), "failover")
	r.OwnerHeard()
	dropRPC(r.Scene, r.Servers...)
	began := time.Now()
	r.NoError(r.Servers[0].SetPortOf(plainLink, false))
	r.move(plainLink, began, bySignals)
}

// linksStall stalls each switch and then both. Nothing may move.
func linksStall(t *testing.T) {
	cluster := lab.Clients.Cluster()
	cluster.SlowSerf = true // or gossip might end the owner's session
	l := scene.OwnLab(t, cluster)
	plain, r := startRouters(t, l, "release"), startRouters(t, l, "failover")
	events := r.Addresses.Monitor(l.Servers[0])
	r.OwnerHeard()
	for _, links := range [][]string{{plainLink}, {consulLink}, {plainLink, consulLink}} {
		t.Log("stalling", links)
		r.stall(links)
		r.Pass(stallTime) // a link counts as a dead end for three more rounds
		for _, vip := range slices.Concat(plain.VIPs, r.VIPs) {
			r.Holds(scene.Removed(events, vip, false))
		}
	}
	r.Holds(scene.Tells(r.Instances[0], "this host hears neither the gateway nor another member"))
}

// startPair starts two routers. Consul's link has no gateway, so there they hear only each other.
func startPair(t *testing.T) routers {
	t.Helper()
	cluster := lab.Clients.Cluster()
	cluster.Hosts, cluster.SlowSerf = 2, true
	r := startRouters(t, scene.OwnLab(t, cluster), "failover")
	r.OwnerHeard()
	return r
}

// pairLosesCarrier expects only the addresses of the other link to move. Those without a witness wait for Consul.
func pairLosesCarrier(t *testing.T) {
	r := startPair(t)
	began := time.Now()
	r.NoError(r.Servers[0].Unplug(consulLink))
	r.AwaitWithin(2*scene.Soon, r.Addresses.AllOn(r.Servers[1], r.VIPs[0], r.VIPs[2]))
	r.tookAtMost(bySignals, began)
}

// pairFallsSilent expects no move, because a pair cannot tell whose port leads nowhere.
func pairFallsSilent(t *testing.T) {
	r := startPair(t)
	owner := r.Servers[0]
	events := r.Addresses.Monitor(owner)
	r.stall([]string{consulLink})
	r.Pass(stallTime)
	r.NoError(owner.SetPortOf(consulLink, false))
	r.Pass(stallTime)
	for _, vip := range r.VIPs {
		r.Holds(scene.Removed(events, vip, false))
	}
}

// pairFailsInTurn breaks the second router's link while the first one still ranks last.
func pairFailsInTurn(t *testing.T) {
	const stealHoldOff = 5 * time.Second
	r := startPair(t)
	first, second := r.Servers[0], r.Servers[1]
	r.NoError(first.Unplug(plainLink))
	r.Await(r.Addresses.AllOn(second, r.VIPs...))
	r.NoError(first.Plug(plainLink))
	r.Pass(stealHoldOff + time.Second)
	began := time.Now()
	r.NoError(second.SetPortOf(plainLink, false))
	r.AwaitWithin(2*scene.Soon, r.Addresses.AllOn(first, r.VIPs...))
	r.tookAtMost(byConsul, began)
}

// routers are agents with two groups, each with an address on either link. A group follows its lowest address, which
// is on the plain link in one group and on Consul's link in the other.
type routers struct {
	*scene.Scene
	onOutage string
}

// startRouters returns when the first host serves both groups.
func startRouters(t *testing.T, l *lab.Lab, onOutage string) routers {
	t.Helper()
	n := map[string]byte{"release": 100, "failover": 200}[onOutage]
	s := scene.NewWith(t, l, 5*scene.EveryAddress, scene.IPv4.Next(), scene.Addr(10, 78, 0, n), scene.IPv6.Next(), scene.Addr(10, 78, 0, n+1))
	rarely, err := s.Client.NewClients(time.Second, s.VIP) // the usual client would cost each lab a thousand pings a second
	s.NoError(err)
	s.Pinger.Stop()
	s.Pinger = rarely.All[0]
	for _, h := range s.Servers {
		s.NoError(h.SetSysctl("net/ipv4/conf/all/arp_ignore", "1")) // else each link would answer for the other's addresses
	}
	mode := fmt.Sprintf("on_outage = %q", onOutage)
	hcl := s.Head(scene.Config{}) + scene.GroupBlock("a", mode, s.VIPs[:2]...) + scene.GroupBlock("b", mode, s.VIPs[2:]...)
	s.StartWith(hcl, s.Servers[0])
	together(s, nil, s.VIPs...)
	s.StartWith(hcl, s.Servers[1:]...)
	for _, h := range s.Servers {
		s.Await(s.Store.AllContend(h))
	}
	return routers{s, onOutage}
}

// stall stops all routers' ports on some links for stallTime. The owner's port stops last and resumes first, so that it is
// never cut off alone.
func (r routers) stall(links []string) {
	for _, link := range links {
		for _, h := range slices.Backward(r.Servers) {
			r.NoError(h.SetPortOf(link, false))
		}
	}
	r.Pass(stallTime)
	for _, link := range links {
		for _, h := range r.Servers {
			r.NoError(h.SetPortOf(link, true))
		}
	}
}

// move requires that each group is together on a standby within a time. The old owner may keep the addresses of its broken link.
func (r routers) move(broken string, began time.Time, within time.Duration) {
	r.T.Helper()
	old := r.Servers[0]
	r.AwaitWithin(2*scene.Soon, scene.Expect("each group together on a standby", func() error {
		bound, err := r.Addresses.Bound()
		for vip, hosts := range bound {
			if linkOf(vip) == broken {
				bound[vip] = slices.DeleteFunc(hosts, func(h *lab.Host) bool { return h == old })
			}
		}
		for group := range slices.Chunk(r.VIPs, 2) {
			if a, b := bound[group[0]], bound[group[1]]; err == nil && (len(a) != 1 || !slices.Equal(a, b)) {
				return fmt.Errorf("%v on %v and %v", group, scene.Names(a), scene.Names(b))
			}
		}
		return err
	}))
	r.tookAtMost(within, began)
}

// tookAtMost requires that a move which has just ended was quick enough.
func (r routers) tookAtMost(within time.Duration, began time.Time) {
	r.T.Helper()
	r.T.Logf("%s: moved after %v", r.onOutage, time.Since(began).Round(100*time.Millisecond))
	if scene.Ran(began, time.Now()) > within {
		r.Missed("the move with on_outage = "+r.onOutage, began, began.Add(within))
	}
}

func linkOf(vip netip.Addr) string {
	if lab.ConsulSubnet.Contains(vip) {
		return consulLink
	}
	return plainLink
}
