package simulation

import (
	"net/netip"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

// poolPoll is how long the agent takes to notice that a service has failed or left: two polls.
const poolPoll = time.Second

// settings returns what the bounds of an address depend on now.
func (c *cluster) settings(addr netip.Addr, cause availability.Cause) availability.Settings {
	v := c.vipOf(addr)
	s := availability.Settings{
		SessionTTL: c.base.Consul.SessionTTL, CheckTTL: c.base.Consul.CheckTTL, DeadMan: v.DeadMan,
		HostCheck: c.hostCheck(addr), Check: c.checkTime(v), Strict: v.Takeover == config.TakeoverStrict, Members: c.members(),
		MaxARPRate: c.base.MaxARPRate, Proofs: len(c.addrs) + len(c.nuisances.addresses(&c.base)),
		Lossy: c.net.segment.noise > 0, Consul: c.nuisances.consulDelay(), Slow: c.net.slowness(),
	}
	s.Pause = time.Duration(v.HostCheck.Misses) * v.HostCheck.Interval
	s.Proxied = v.OnOutage.FailsOver() && c.net.segment.suppression == answersProbes
	s.Contested, s.JustBound = c.contested(addr), c.justBound(addr)
	s.Failover = v.OnOutage.FailsOver() && slices.ContainsFunc(c.hosts, func(h *host) bool { return !c.reachesConsul(h) && c.works(h) })
	s.Hook = c.hookTimeout()
	if cause != availability.DeadHost && cause != availability.DeadProcess { // any member may be a previous owner
		s.Proofs *= s.Members
	}
	c.locked(func() { s.NoWitness = !c.net.hasGateway() && len(c.hosts) < 3 })
	return s
}

// rotationDelay is the bound of the proofs for all previous owners if the members probe in rotation, and otherwise 0.
// Only the time to settle needs it. As a part of capDelay it would loosen the other limits, such as that of two keepers.
func (c *cluster) rotationDelay() time.Duration {
	s := c.settings(c.addrs[0], availability.DeadProcess)
	if !s.Rotates() {
		return 0
	}
	c.ledger.mu.Lock()
	defer c.ledger.mu.Unlock()
	s.Proofs *= max(1, c.ledger.mostBefore)
	return s.Bound(availability.LockLost)
}

// members counts the hosts, a remote one, and one that has gone for as long as it may still count. Idle agents must cost nothing.
func (c *cluster) members() int {
	n := len(c.hosts)
	if c.net.layout.remote {
		n++
	}
	if c.gone != nil && c.log.elapsed() < c.goneAt()+formerMemberCounts {
		n++
	}
	return n
}

// checkTime is how long the slowest check of an address takes to notice a failure.
func (c *cluster) checkTime(v config.VIP) (d time.Duration) {
	for _, check := range c.base.Checks {
		if slices.Contains(v.Require, check.Name) {
			d = max(d, availability.CheckTime(check.Fall, check.Interval, check.Timeout))
		}
	}
	if v.Service != "" {
		d = max(d, poolPoll)
	}
	if v.Service != "" && c.nuisances.has(noCheckOutput) { // the check may not have run yet
		d += serviceCheckInterval + 2*sec
	}
	return d
}

// hostCheck returns how long the host check of an address takes, or 0 if it has no effect: without a witness, or under
// the cap without fast pings.
func (c *cluster) hostCheck(addr netip.Addr) time.Duration {
	check := c.vipOf(addr).HostCheck
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	slowPings := check.Interval > config.DefaultHostCheckInterval || c.net.filtersPings()
	if (!c.net.hasGateway() && len(c.hosts) < 3) || (c.base.MaxARPRate > 0 && slowPings) {
		return 0
	}
	return time.Duration(check.Misses) * check.Interval
}
