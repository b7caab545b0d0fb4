package simulation

import (
	"net/netip"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

// A view is what is true of an address at one look. It comes from the simulated world, and not from the agents.
type view struct {
	at       time.Duration
	trail    []string  // all its owners so far
	answered bool      // by any host
	fitOwner *host     // that answers, or nil
	possible bool      // no fit host answers, but one could
	excuses  []*excuse // for that
	owed     bool      // to an owner that has a right to it
}

func (j *judge) viewOf(addr netip.Addr) view {
	c, s, owners := j.c, j.situation(addr), j.c.ownersOf(addr)
	v := view{at: s.now, answered: len(owners) > 0, owed: s.past.right != nil}
	c.locked(func() {
		v.trail = c.net.client.trails[addr]
		c.net.client.noteClaims(addr)
	})
	if i := slices.IndexFunc(owners, func(h *host) bool { return h.fitFor(addr) }); i >= 0 {
		v.fitOwner = owners[i]
		return v
	}
	v.possible = !c.withheld(addr) && s.anyHost(func(h *host) bool { return c.couldServe(h, addr) })
	if v.possible {
		v.excuses = append(j.waivers(addr), excusesWhere(func(e *excuse) bool { return e.down != nil && e.down(s) })...)
	}
	return v
}

// sight returns the view of a judge that rejects an excuse, which may be nil.
func (v view) sight(rejects *excuse) availability.Sight {
	if v.fitOwner != nil {
		return availability.Sight{Served: true}
	}
	servable := v.possible && !slices.ContainsFunc(v.excuses, func(e *excuse) bool { return e != rejects })
	owed := v.owed && !servable
	return availability.Sight{Served: v.answered && !servable && !owed, Unfit: true, Servable: servable, Owed: owed}
}

// ownersOf returns the hosts that answer for an address.
func (c *cluster) ownersOf(addr netip.Addr) (owners []*host) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	for _, k := range c.net.client.owners(addr) {
		owners = append(owners, c.named(k.name))
	}
	return owners
}

func (c *cluster) lockOf(addr netip.Addr) string { return c.keys.Lock(addr.String()) }

// holderOf returns the host that holds the lock of an address, or nil.
func (c *cluster) holderOf(addr netip.Addr) *host {
	return c.named(c.ledger.custodyOf(c.lockOf(addr)).holder)
}

// had reports whether a node has had an address or its lock since some time.
func (c *cluster) had(node string, addr netip.Addr, since time.Duration) (bound bool) {
	c.locked(func() {
		k := c.named(node).kernel
		bound = k.addresses[addr] != nil || k.removed[addr] >= max(since, 1)
	})
	return bound || c.ledger.held(c.lockOf(addr), node, since)
}

// isMember reports whether a session holds a host's member key.
func (c *cluster) isMember(h *host) bool { return c.ledger.lock(c.keys.Member(h.name)).Session != "" }

// fitFor reports whether the host is configured with an address, and its services work.
func (h *host) fitFor(addr netip.Addr) bool {
	h.cluster.mu.Lock()
	defer h.cluster.mu.Unlock()
	v, configured := h.vip(addr)
	return configured && h.isFit(v)
}

// withheld reports whether an operator or another machine keeps the members from serving an address, or no frame
// passes the switch.
func (c *cluster) withheld(addr netip.Addr) bool {
	if len(c.hostsWhere(func(h *host) bool { v, _ := h.vip(addr); return v.Unbound })) > 0 {
		return true
	}
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	return c.net.hasClaimant(addr) || c.net.segment.stalled
}

// gatewayExpires is how long before an owner the gateway must have died for the members to count as witnesses. It has to
// leave requests unanswered for 10 s. The first may be sent 4 s after its death, and the owner was last heard a second before its own.
const gatewayExpires = 15 * time.Second

// routerSilent reports whether the hosts' gateway, which may be one of them, is away for a while. If an owner falls
// silent at about the same time, the others cannot tell that from a split.
func (c *cluster) routerSilent() (silent bool) {
	c.locked(func() {
		first := c.net.kernels[0]
		silent = (c.net.hasGateway() && !c.net.gateway.on) || (c.net.router == first.own && !first.listening())
	})
	return silent
}

// mayKeep reports whether a host reaches the segment, and no operator wants an address elsewhere.
func (c *cluster) mayKeep(h *host, addr netip.Addr) bool {
	pin := c.pinOf(addr)
	return (pin == "" || pin == h.name) && c.consul.Get(c.keys.Drain(h.name)) == nil && c.works(h)
}

// couldServe reports whether such a host is fit too.
func (c *cluster) couldServe(h *host, addr netip.Addr) bool {
	return h.fitFor(addr) && c.mayKeep(h, addr)
}

// mayTake reports whether such a host also reaches a Consul that commits, or may stand in.
func (c *cluster) mayTake(h *host, addr netip.Addr) bool {
	return c.couldServe(h, addr) && (c.reachesConsul(h) || c.canStandIn(h, addr))
}

// canServe reports whether such a host also has no reason to wait.
func (c *cluster) canServe(h *host, addr netip.Addr) bool {
	return c.mayTake(h, addr) && !h.couldNotSend(addr) && !h.holdsOff(addr)
}

// works reports whether a host's process runs, is not stopping, and has a kernel and a link that work. A new process
// counts after one look of the judge, which would otherwise miss a quick restart of the only host that may serve.
func (c *cluster) works(h *host) bool {
	c.mu.Lock()
	p := h.process
	runs := h.runs() && p.stopped == 0 && p.gate.ctx.Err() == nil && c.log.elapsed()-p.began > settleStep
	c.mu.Unlock()
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	k := h.kernel
	return runs && k.listening() && k.egress == egressSent && k.held == nil && k.slow == 0
}

func (c *cluster) reachesConsul(h *host) bool { return c.consul.Leader() && h.consul.Connected() }

// A right is the claim of an owner to which nothing has happened: while no other host can serve the address, it must
// go on, also if it is drained, and without Consul for as long as its settings allow.
type right struct {
	ownership
	reached time.Duration // when it reached Consul last
	away    bool          // it did not since
}

// rightTo returns the right of an address's owner, or nil if it has no fit one.
func (c *cluster) rightTo(addr netip.Addr) *right {
	t, ok := c.ownershipOf(c.vipOf(addr))
	if !ok || t.process == nil || !t.host.fitFor(addr) || t.host.couldNotSend(addr) {
		return nil
	}
	if holder := c.holderOf(addr); holder != nil && holder != t.host {
		return nil // it has transferred the lock, and must let go
	}
	return &right{ownership: t, reached: c.log.elapsed()}
}

// holds updates a right, and reports whether it still holds.
func (r *right) holds(c *cluster, s availability.Settings) bool {
	now, addr := c.log.elapsed(), r.vip.Addr()
	if c.reachesConsul(r.host) {
		r.reached = now
	} else {
		r.away = true
	}
	var whole bool
	c.locked(func() { whole = c.net.segment.whole() })
	switch {
	case !whole || r.process.endedByFault() || len(c.hostsWhere(func(h *host) bool { return h == r.host && h.standing })) > 0:
		return false
	case !r.away: // it may have handed the address to a host that can serve
		owner := c.ownerOf(addr)
		return owner == nil || owner == r.host || !owner.fitFor(addr)
	case slices.ContainsFunc(c.hosts, c.reachesConsul): // Consul decides again
		return false
	}
	return now-r.reached < s.WithoutConsul() || (r.vip.OnOutage.Keeps() && c.hasWitness(r.host))
}

// hasWitness reports whether a gateway or the host of another member answers a host.
func (c *cluster) hasWitness(h *host) bool {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	return c.net.hasGateway() || slices.ContainsFunc(c.hosts, func(o *host) bool { return o != h && c.net.hears(h.kernel, o.kernel) })
}
