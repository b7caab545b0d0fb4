package simulation

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/testkit/availability"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// failoverKinds are the cases of on_outage = "failover". They are outages like those of "keep".
var failoverKinds = []kind{
	{name: "long outage and owners that fail", weight: 4, begin: outageAndFailures, cause: availability.NoConsul},
	{name: "long outage for a standby", weight: 1, begin: outageForStandby, cause: availability.NoConsul},
}

// forgedSignals sends signals of every kind from a station that is no member. They may delay a takeover, but must
// neither cause two owners nor end a process. An owner whose lock Consul confirms keeps its address.
func forgedSignals(c *cluster, f fault) func() {
	addr, draw, from := c.addrs[f.addr], f.rand(), mac{2, 0, 0, 0, 0xff, 5}
	if !addr.Is4() {
		return nil
	}
	t, owned := c.ownershipOf(c.vipOf(addr))
	backsOff := c.anyBacksOff(addr)
	for until := time.Now().Add(f.lasts); time.Now().Before(until); time.Sleep(pick(draw, ms, 50*ms, 300*ms)) {
		payload := probe(from, addr).payload
		copy(payload[18:], []byte{announcer.SignalMark, byte(draw.IntN(10) | draw.IntN(2)<<7), 0, 0, 0, byte(draw.IntN(256))})
		c.locked(func() { c.net.segment.transmit(parseFrame(from, everybody, payload)) })
	}
	confirmed := c.alone.Load() && c.nuisances.consulDelay() == 0 && t.vip.Group == "" && owned && t.host.fitFor(addr) && !backsOff
	if confirmed && !t.lasts() && !c.mayMove(t.vip) {
		c.violate("%s has left %s because of forged signals", t.host.name, addr)
	}
	return nil
}

// failsOver reports whether on_outage = "failover" is in effect for an address on all hosts that have it.
func (c *cluster) failsOver(addr netip.Addr) bool {
	lacking := c.hostsWhere(func(h *host) bool { v, has := h.vip(addr); return has && !v.OnOutage.FailsOver() })
	return c.base.MaxARPRate == 0 && len(lacking) == 0
}

// failingOver returns the addresses for which the cluster was drawn with that mode in effect.
func (c *cluster) failingOver() []netip.Addr {
	return slices.DeleteFunc(slices.Clone(c.addrs), func(addr netip.Addr) bool { return c.base.MaxARPRate > 0 || !c.vipOf(addr).OnOutage.FailsOver() })
}

// failure is something that happens to an owner.
type failure struct {
	cause availability.Cause
	begin func(*cluster, fault) func()
}

var failures = []failure{
	{availability.DeadHost, crash},
	{availability.DeadHost, crash},
	{availability.DeadHost, hypervisor},
	{availability.DeadLink, linkDown},
	{availability.Handover, forLong(terminate)},
	{availability.DeadProcess, forLong(kill)},
	{availability.DeadProcess, pause},
	{availability.FailedCheck, webDies},
}

// outageAndFailures lets one owner after the other fail during an outage of any age. Each returns during the outage or
// after it.
func outageAndFailures(c *cluster, f fault) func() {
	draw, addr := f.rand(), c.addrs[f.addr]
	endOutage := c.openOutage(draw)
	time.Sleep(pick(draw, 0, 100*ms, 5*sec, c.keepsAfter()))
	var ends []func()
	var failed []*host
	for range pick(draw, 1, 2, 2, 3) {
		owner := c.ownerOf(addr)
		if owner == nil || slices.Contains(failed, owner) || (c.theme != outageFaults && len(failed) > 0) {
			break
		}
		failed, ends = append(failed, owner), append(ends, c.failOwner(f, owner, pick(draw, failures...)))
		time.Sleep(pick(draw, 300*ms, 5*sec, 5*sec))
		if c.routerSilent() {
			time.Sleep(gatewayExpires)
		}
	}
	ends = append(ends, endOutage)
	for _, i := range draw.Perm(len(ends)) {
		if ends[i] != nil {
			c.judge.then(f, availability.Return, nil)
			ends[i]()
		}
		time.Sleep(pick(draw, 0, 300*ms, 4*sec))
	}
	return nil
}

// failOwner lets something happen to an owner, as a step of a fault.
func (c *cluster) failOwner(f fault, owner *host, e failure) (end func()) {
	f.host, f.draw = c.indexOf(owner), f.draw|1
	if c.theme != outageFaults && e.cause == availability.DeadHost {
		e.begin = crash // other faults may stop the machine too
	}
	c.judge.step(f, e.cause, func() { end = e.begin(c, f) })
	return end
}

// openOutage begins an outage for all hosts that lasts until end is called.
func (c *cluster) openOutage(draw *rand.Rand) (end func()) {
	switch draw.IntN(3) {
	case 0:
		return cutOff(c.allHosts()...)
	case 1:
		return c.killConsulAgents(draw)
	}
	c.consul.StopServers(time.Hour)
	return func() { c.consul.StopServers(sec) }
}

// outageForStandby cuts one standby off from Consul. It must take nothing from a living owner, and must not bring up an
// address that an operator takes down meanwhile.
func outageForStandby(c *cluster, f fault) func() {
	t, ok := c.keptOwnership(f)
	if !ok {
		return nil
	}
	standby, addr := c.at(f), t.vip.Addr()
	if standby == t.host {
		standby = c.hosts[f.peer]
	}
	defer cutOff(standby)()
	time.Sleep(pick(f.rand(), sec, c.keepsAfter()))
	c.expect(t.lasts() || c.mayMove(t.vip), "%s has left %s, because %s has no Consul", t.host.name, addr, standby.name)
	if slices.Contains(c.ownersOf(addr), standby) { // it was handed the address before Consul missed it, so there is nothing to bring up
		return nil
	}
	c.judge.then(f, availability.Handover, nil)
	defer c.judge.then(f, availability.Handover, nil)
	defer c.written(c.keys.Pin(addr.String()), kv.Nobody)()
	bound := c.bindsWithin(c.keepsAfter(), addr, standby)
	c.expect(!bound, "%s has brought up %s, which an operator has taken down", standby.name, addr)
	return nil
}

// bindsWithin reports whether one of the hosts binds an address in time, even if a ban ends that at once.
func (c *cluster) bindsWithin(limit time.Duration, addr netip.Addr, hosts ...*host) bool {
	since := c.log.elapsed()
	return eventually(limit, func() (bound bool) {
		c.locked(func() {
			bound = slices.ContainsFunc(hosts, func(h *host) bool { return h.kernel.answers(addr) || h.kernel.removed[addr] > since })
		})
		return bound
	})
}

// drawFailover turns "keep" into "failover" in half of the clusters.
func drawFailover(seed uint64, cfg *config.Config) {
	if rand.New(rand.NewPCG(seed, 41)).IntN(2) == 0 {
		for i := range cfg.VIPs {
			if cfg.VIPs[i].OnOutage.Keeps() {
				cfg.VIPs[i].OnOutage = config.OutageFailover
			}
		}
	}
}
