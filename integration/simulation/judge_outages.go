package simulation

import (
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/internal/testkit/availability"
	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
)

// learns is how long a process needs Consul to learn of the other members, and of a change of the keys.
const learns = 3 * time.Second

// outages follows which hosts lack Consul, and what they can know without it. It is safe for concurrent use.
type outages struct {
	mu      sync.Mutex // guards all following fields
	hosts   map[*host]contact
	effect  map[netip.Addr]bool // failover is in effect, and all hosts know that
	expired map[string]bool     // the locks whose sessions a late report of a check has ended, until the judge asks
	changed time.Duration       // when an operator last changed a key or a configuration
}

// contact is what a host has had of Consul.
type contact struct {
	process  *process
	away     time.Duration // when that process was last seen without Consul, or as no member
	informed time.Duration // it knows the keys of this time; 0: of none
	saved    time.Duration // the same for an earlier process
	outage   availability.Outage
	lacks    []time.Duration // each look at which the host had no Consul, or an erratic one
}

func newOutages() *outages {
	return &outages{hosts: map[*host]contact{}, effect: map[netip.Addr]bool{}, expired: map[string]bool{}}
}

// follow looks at the hosts.
func (o *outages) follow(c *cluster) {
	now, everybody := c.log.elapsed(), true
	var reloaded time.Duration
	for _, h := range c.hosts {
		t, reaches, pair := o.of(h), c.reachesConsul(h), c.consul.Get(c.keys.Member(h.name))
		c.mu.Lock()
		p, runs := h.process, h.runs()
		reloaded = max(reloaded, h.reloaded)
		c.mu.Unlock()
		if p != t.process {
			t.process, t.informed, t.saved, t.away = p, 0, max(t.informed, t.saved), now
		}
		if !reaches {
			t.outage.Note(now)
		}
		if !reaches || c.lateRequests() {
			t.lacks = append(t.lacks, now)
		}
		if !reaches || !runs || pair == nil || pair.Session == "" || c.lateRequests() {
			t.away = now
		}
		if now-t.away >= learns {
			t.informed = now - learns
		}
		everybody = everybody && t.informed > reloaded
		o.mu.Lock()
		o.hosts[h] = t
		o.mu.Unlock()
	}
	for _, addr := range c.addrs {
		failsOver := c.failsOver(addr)
		o.mu.Lock()
		o.changed = max(o.changed, reloaded)
		o.effect[addr] = failsOver && (o.effect[addr] || everybody)
		o.mu.Unlock()
	}
}

// lateRequests reports whether Consul loses or refuses requests although it can be reached.
func (c *cluster) lateRequests() bool { return c.erratic.Load() > 0 }

// noteKey notes the change of a key.
func (o *outages) noteKey(c *cluster, key string) {
	if strings.HasSuffix(key, "/.lock") || strings.HasPrefix(key, c.keys.Member("")) || strings.Contains(key, "/.history") {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.changed = c.log.elapsed()
}

// noteExpiry notes a limit: a holder's check has expired during an outage, and Consul reports that just afterwards.
func (o *outages) noteExpiry(c *cluster, change simconsul.Change, holder string) {
	if strings.Contains(change.Reason, "-"+holder+" is critical") && o.of(c.named(holder)).outage.Felt(c.log.elapsed()) {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.expired[change.Key] = true
	}
}

// takeExpiry reports whether that has happened to a lock since the last call.
func (o *outages) takeExpiry(key string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	defer delete(o.expired, key)
	return o.expired[key]
}

func (o *outages) of(h *host) contact {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.hosts[h]
}

// lacked reports whether a host has lacked Consul between two times.
func (o *outages) lacked(h *host, from, until time.Duration) bool {
	return slices.ContainsFunc(o.of(h).lacks, func(at time.Duration) bool { return from <= at && at < until })
}

// inEffect reports whether an address must do without Consul.
func (o *outages) inEffect(addr netip.Addr) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.effect[addr]
}

// informed returns of which time a host's process knows the keys, from Consul or from its file; 0: of none.
func (o *outages) informed(h *host) time.Duration {
	t := o.of(h)
	h.cluster.mu.Lock()
	defer h.cluster.mu.Unlock()
	if t.informed == 0 && t.saved > h.forgot && t.process != nil && h.cluster.log.elapsed()-t.process.began >= servesAfterBoot-sec {
		return t.saved
	}
	return t.informed
}

// knows reports whether a host's process has the keys since operators last changed anything.
func (o *outages) knows(h *host) bool {
	informed := o.informed(h)
	o.mu.Lock()
	defer o.mu.Unlock()
	return informed > o.changed
}

// canStandIn reports whether a host must take an address over without Consul: it knows the keys and its services'
// health, and has a witness.
func (c *cluster) canStandIn(h *host, addr netip.Addr) bool {
	return c.outages.inEffect(addr) && c.outages.knows(h) && c.hasWitness(h) && !c.healthUnknown(h, addr)
}

// healthUnknown reports a limit: a service of a host has changed since the Consul agent that checks it for an address
// has stopped, or the host has booted without that agent.
func (c *cluster) healthUnknown(h *host, addr netip.Addr) bool {
	runs, _ := h.consul.Runs()
	informed := c.outages.informed(h)
	c.mu.Lock()
	defer c.mu.Unlock()
	return !runs && (h.served > informed && h.asksConsul(addr) || max(h.reloaded, h.booted) > informed)
}

// needsNoConsul reports whether an outage must not end any process.
func (c *cluster) needsNoConsul() bool {
	return !slices.ContainsFunc(c.addrs, func(addr netip.Addr) bool { return !c.outages.inEffect(addr) })
}
