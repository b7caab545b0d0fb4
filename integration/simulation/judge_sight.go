package simulation

import (
	"bytes"
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/internal/agent/link"
	"github.com/consul-vip/consul-vip/internal/testkit/availability"
	"github.com/consul-vip/consul-vip/lease/state"
)

// sightOf says whether an address is served and can be. It asks the simulated world, and not the agents. If a host could
// serve it and need not, it also returns the limit that allows that. ofFault is that of a fault under way.
func (c *cluster) sightOf(addr netip.Addr, r *right, ofFault limit) (s availability.Sight, l limit) {
	var owners []*kernel
	c.locked(func() { owners = c.net.client.owners(addr) })
	if slices.ContainsFunc(owners, func(k *kernel) bool { return c.named(k.name).fitFor(addr) }) {
		return availability.Sight{Served: true}, noLimit
	}
	possible := !c.withheld(addr) && slices.ContainsFunc(c.hosts, func(h *host) bool { return c.couldServe(h, addr) })
	if possible {
		l = cmp.Or(c.limitOf(addr, owners), ofFault)
	}
	servable := possible && l == noLimit
	owed := r != nil && !servable
	return availability.Sight{Served: len(owners) > 0 && !servable && !owed, Unfit: true, Servable: servable, Owed: owed}, l
}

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
	foreign := slices.ContainsFunc(c.net.kernels, func(k *kernel) bool { a := k.addresses[addr]; return a != nil && !a.ours })
	remembered, _ := c.net.segment.lookUp(addr)
	return foreign || c.net.strangers[addr] != nil || remembered.stranger || c.net.segment.stalled
}

// A limit is a reason in docs/reference/failures.md for which an address may be down although a fit host is on the segment.
type limit string

const (
	noLimit       limit = ""
	needsConsul   limit = "no fit host has Consul or may stand in"
	backOff       limit = "a back-off"
	silentWitness limit = "the gateway is silent too"
	unawareOwner  limit = "the owner cannot tell that it does not serve"
	brokenSegment limit = "the segment is split, or drops frames"
)

// limitOf returns the limit that applies to an address that is not served.
func (c *cluster) limitOf(addr netip.Addr, owners []*kernel) limit {
	lock := c.ledger.lock(c.keys.Lock(addr.String()))
	var broken bool
	c.locked(func() { broken = !c.net.segment.whole() || len(c.net.segment.arpless) > 0 })
	switch {
	case !slices.ContainsFunc(c.hosts, func(h *host) bool { return c.canServe(h, addr) }):
		if c.recovering() {
			return backOff
		}
		return needsConsul
	case broken:
		return brokenSegment
	case c.ledger.leftAlone(c.keys.Lock(addr.String())):
		return backOff
	case c.proofLacksRouter(lock), c.lastMemberLacksWitness(lock), !c.alone.Load() && c.routerSilent():
		return silentWitness
	case c.ownerUnaware(lock), slices.ContainsFunc(owners, func(k *kernel) bool { return c.healthUnknown(c.named(k.name)) }):
		return unawareOwner
	}
	return noLimit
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

// proofLacksRouter reports a limit: the host that is the gateway has died, and the holder of a lock waits for it as the
// witness of another host's silence.
func (c *cluster) proofLacksRouter(lock state.Lock) (lacks bool) {
	first, before := c.hosts[0], lock.Record.Before
	c.locked(func() { lacks = c.net.router == first.kernel.own && !first.kernel.listening() })
	return lacks && lock.Session != "" && lock.Record.Node != first.name && len(before) > 0 &&
		!slices.ContainsFunc(before, func(b state.Before) bool { return b.Node == first.name })
}

// lastMemberLacksWitness reports a limit: the only member needs a proof for an unknown owner, and the gateway has died.
func (c *cluster) lastMemberLacksWitness(lock state.Lock) bool {
	otherMember := func(h *host) bool {
		pair := c.consul.Get(c.keys.Member(h.name))
		return h.name != lock.Record.Node && pair != nil && pair.Session != ""
	}
	return c.nuisances.has(deadGateway) && !slices.ContainsFunc(c.hosts, otherMember) &&
		slices.ContainsFunc(lock.Record.Before, func(b state.Before) bool { return b.Node == "" })
}

// ownerUnaware reports two limits, in which an owner holds the lock without serving: its kernel carries out no requests,
// or its link leads nowhere, which it cannot tell from the death of all others without a gateway if there are two hosts.
func (c *cluster) ownerUnaware(lock state.Lock) bool {
	owner := c.named(lock.Record.Node)
	if owner == nil || lock.Session == "" || !c.reachesConsul(owner) {
		return false
	}
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	k := owner.kernel
	return k.held != nil || k.slow > 0 || (len(c.hosts) == 2 && !c.net.hasGateway() && (k.stalled || k.egress == egressDrop))
}

// hasOrphanedSession reports whether Consul has the session of a member on whose living host no process runs.
func (c *cluster) hasOrphanedSession() bool {
	idle := c.hostsWhere(func(h *host) bool { return h.process == nil && !h.powerless })
	return slices.ContainsFunc(idle, func(h *host) bool {
		pair := c.consul.Get(c.keys.Member(h.name))
		return pair != nil && pair.Session != ""
	})
}

// couldServe reports whether a host is fit and eligible for an address, and reaches the segment.
func (c *cluster) couldServe(h *host, addr netip.Addr) bool {
	pin := c.pinOf(addr)
	if (pin != "" && pin != h.name) || c.consul.Get(c.keys.Drain(h.name)) != nil {
		return false
	}
	return h.fitFor(addr) && c.works(h) && !c.holdsOff(h, addr)
}

// canServe reports whether such a host also reaches a Consul that commits or may stand in, and does not back off.
func (c *cluster) canServe(h *host, addr netip.Addr) bool {
	return c.couldServe(h, addr) && (c.reachesConsul(h) || c.canStandIn(h, addr)) && !c.backsOff(h)
}

// works reports whether a host's process runs, is not stopping, and has a kernel and a link that work. A new process
// counts after one look of the judge, which would otherwise miss a quick restart of the only host that may serve.
func (c *cluster) works(h *host) bool {
	c.mu.Lock()
	runs := h.runs() && h.process.stopped == 0 && h.process.gate.ctx.Err() == nil && c.log.elapsed()-h.process.began > settleStep
	c.mu.Unlock()
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	k := h.kernel
	return runs && k.listening() && k.egress == egressSent && k.held == nil && k.slow == 0
}

func (c *cluster) reachesConsul(h *host) bool { return c.consul.Leader() && h.consul.Connected() }

// longestBackOff is how long a host stays ineligible after it could not send.
const longestBackOff = time.Minute

// backsOff reports whether a host waits before it serves again: it could not send, or its check has flapped.
func (c *cluster) backsOff(h *host) bool {
	c.mu.Lock()
	refused := h.refused != 0 && c.log.elapsed() < h.refused+longestBackOff
	c.mu.Unlock()
	pair := c.consul.Get(c.keys.Member(h.name))
	return refused || (pair != nil && bytes.Contains(pair.Value, []byte("it has changed more than")))
}

// heardNobody reports whether a host publishes that it is unfit because its link seems to lead nowhere.
func (c *cluster) heardNobody(h *host) bool {
	pair := c.consul.Get(c.keys.Member(h.name))
	return pair != nil && bytes.Contains(pair.Value, []byte(link.ErrDeadEnd.Error()))
}

// holdOff is how long a host leaves a lock to others that an operator has had it release.
const holdOff = 10 * time.Second

// holdsOff reports whether a host does that for an address. The time in the record is rounded down.
func (c *cluster) holdsOff(h *host, addr netip.Addr) bool {
	r := c.ledger.lock(c.keys.Lock(addr.String())).Record
	requested := r.State == state.RecordReleased && r.Node == h.name && strings.HasSuffix(r.Reason, state.ErrRequested.Error())
	return requested && time.Since(*r.At) < holdOff+time.Second
}

// recovering reports whether any host backs off.
func (c *cluster) recovering() bool { return slices.ContainsFunc(c.hosts, c.backsOff) }

// A right is the claim of an owner to which nothing has happened: while no other host can serve the address, it must
// go on, also if it is drained, and without Consul for as long as its settings allow.
type right struct {
	tenure
	reached time.Duration // when it reached Consul last
	away    bool          // it did not since
}

// rightTo returns the right of an address's owner, or nil if it has no fit one.
func (c *cluster) rightTo(addr netip.Addr) *right {
	t, ok := c.tenureOf(c.vipOf(addr))
	if !ok || t.process == nil || !t.host.fitFor(addr) || c.backsOff(t.host) {
		return nil
	}
	return &right{tenure: t, reached: c.log.elapsed()}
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
	return now-r.reached < s.WithoutConsul() || (r.vip.KeepOnOutage && c.hasWitness(r.host))
}

// hasWitness reports whether a gateway or the host of another member answers a host.
func (c *cluster) hasWitness(h *host) bool {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	return c.net.hasGateway() || slices.ContainsFunc(c.hosts, func(o *host) bool { return o != h && c.net.hears(h.kernel, o.kernel) })
}
