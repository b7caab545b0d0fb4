package simulation

import (
	"math/rand/v2"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
)

// A nuisance is something that is wrong for the whole life of a cluster, beside its faults.
type nuisance string

const (
	deadGateway     nuisance = "the gateway has died"
	deadMember      nuisance = "a member has died for good"
	leftMember      nuisance = "a member has left for good"
	refusals        nuisance = "Consul refuses a request now and then"
	lateWatch       nuisance = "the watch is late"
	unservable      nuisance = "no host can serve an address"
	strangersTag    nuisance = "a tag names a stranger's address"
	noCheckOutput   nuisance = "Consul discards the output of checks"
	onlyOneHostFits nuisance = "a service works on one host only"
	gatewayIsSlow   nuisance = "the gateway is slow"
	distantHosts    nuisance = "the hosts are far apart"
	fullQueue       nuisance = "a queue is full"
	starvedHost     nuisance = "a host starves"
)

var allNuisances = []nuisance{deadGateway, deadMember, leftMember, refusals, lateWatch, unservable, strangersTag, noCheckOutput, onlyOneHostFits,
	gatewayIsSlow, distantHosts, fullQueue, starvedHost}

const (
	refusalInterval = 9 * time.Second
	// refusalDelay is the pause before a refused request is repeated.
	refusalDelay = time.Second
	watchDelay   = 600 * time.Millisecond
	// formerMemberCounts is how long a member that has gone may cost the others a share of max_arp_rate.
	formerMemberCounts = 2 * time.Minute
)

// The addresses of nuisances. No invariant but those of the kernel applies to them, and no fault is aimed at them.
var (
	unservableAddr = newOwnAddrs(251).v4
	strangersAddr  = newOwnAddrs(252).v4
)

// nuisances are those of a cluster. They never change.
type nuisances []nuisance

// drawNuisances draws each nuisance by itself. A short fault is bearable only if Consul is well otherwise.
func drawNuisances(seed uint64, t theme) (drawn nuisances) {
	draw, share := rand.New(rand.NewPCG(seed, 50)), 0.1
	if t == singleFaults {
		share = 0.25
	}
	for _, n := range allNuisances {
		slowsConsul := n == refusals || n == lateWatch
		if draw.Float64() < share && !(t == bearableFaults && slowsConsul) {
			drawn = append(drawn, n)
		}
	}
	return drawn
}

func (ns nuisances) has(n nuisance) bool { return slices.Contains(ns, n) }

// consulDelay is how late the nuisances make Consul's answers.
func (ns nuisances) consulDelay() (d time.Duration) {
	if ns.has(refusals) {
		d += refusalDelay
	}
	if ns.has(lateWatch) {
		d += watchDelay
	}
	return d
}

// addresses returns what the nuisances add to a configuration. The address that no host can serve is in the group of
// the first one, as if on a second interface.
func (ns nuisances) addresses(cfg *config.Config) (vips []config.VIP) {
	like := config.VIP{
		Interface: ifname, Priority: config.DefaultPriority, OnConflict: config.ConflictContend, OnLoss: config.LossContend,
		Takeover: config.TakeoverProbe, DeadMan: max(3*sec, cfg.Consul.CheckTTL+2*sec), Announce: config.Announce{Interval: 10 * sec, Jitter: sec},
		OnOutage: config.OutageRelease, HostCheck: config.HostCheck{Interval: sec},
	}
	if ns.has(strangersTag) {
		v := like
		v.Prefix, v.Service = netip.PrefixFrom(strangersAddr, 32), "mistaken"
		vips = append(vips, v)
	}
	if ns.has(unservable) {
		v := like
		if len(cfg.VIPs) > 0 && cfg.VIPs[0].Group != "" {
			first := cfg.VIPs[0]
			v.Group, v.Priority, v.PreemptDelay, v.Require, v.WhenNoneFit = first.Group, first.Priority, first.PreemptDelay, first.Require, first.WhenNoneFit
		}
		v.Prefix = netip.PrefixFrom(unservableAddr, 32)
		vips = append(vips, v)
	}
	return vips
}

// isNuisance reports whether an address belongs to a nuisance.
func isNuisance(addr netip.Addr) bool { return addr == unservableAddr || addr == strangersAddr }

// prepareNuisances makes those that are there before the agents start.
func (c *cluster) prepareNuisances() {
	c.expectStrains(nil)
	for _, s := range c.strains {
		c.addStrain(s)
	}
	if c.nuisances.has(strangersTag) {
		(&stranger{net: c.net, mac: mac{2, 0, 0, 0, 0xff, 3}, addr: strangersAddr, mute: true}).arrive()
	}
	for i, h := range c.hosts {
		h.setFate(nil)
		if c.nuisances.has(onlyOneHostFits) && i != len(c.hosts)-1 {
			h.broken = web.Service
		}
	}
}

// beginNuisances makes those that come when the cluster has been running.
func (c *cluster) beginNuisances() {
	if c.gone == nil && !c.nuisances.has(deadGateway) {
		return
	}
	time.Sleep(5 * sec) // the hosts meet each other and the gateway, and take their addresses
	c.judge.awaitServed()
	if g := c.net.gateway; g != nil && c.nuisances.has(deadGateway) {
		c.log.add("nuisance", "%s", deadGateway)
		c.locked(func() {
			g.on, g.dead = false, true
			c.net.look()
		})
		time.Sleep(gatewayExpires)
	}
	if c.nuisances.has(deadMember) {
		c.powerOff(c.gone)
	}
	c.mu.Lock()
	if c.gone != nil {
		c.gone.stopForGood()
		c.gone.left = c.log.elapsed()
	}
	c.mu.Unlock()
	c.judge.upheaval()
	if c.nuisances.has(deadGateway) && c.nuisances.has(deadMember) {
		time.Sleep(c.feltFor()) // while it is a member, the silence of both may be a split
	}
}

// goneAt is when the member of a nuisance has gone, or now if it is still there.
func (c *cluster) goneAt() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.gone.left == 0 {
		return c.log.elapsed()
	}
	return c.gone.left
}

// setFate lets a fault decide what happens to the requests of a host; nil ends that. Nuisances come on top.
func (h *host) setFate(ofFault func(simconsul.Request) simconsul.Fate) {
	ns, log := h.cluster.nuisances, h.cluster.log
	if ns.consulDelay() == 0 {
		h.consul.SetFate(ofFault)
		return
	}
	var mu sync.Mutex // guards refused
	refused := log.elapsed()
	h.consul.SetFate(func(r simconsul.Request) (fate simconsul.Fate) {
		if ofFault != nil {
			fate = ofFault(r)
		}
		if ns.has(lateWatch) && r.Query.Has("index") {
			fate.AnswerDelay += watchDelay
		}
		mu.Lock()
		defer mu.Unlock()
		if ns.has(refusals) && log.elapsed()-refused >= refusalInterval && !strings.HasPrefix(r.Path, "/v1/agent/") {
			refused, fate.Status, fate.Body = log.elapsed(), http.StatusTooManyRequests, "rate limit exceeded"
		}
		return fate
	})
}
