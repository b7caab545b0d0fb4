package simulation

import (
	"net/netip"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

// A hit is a cause that may affect addresses: the beginning of a fault, a step of it, or its end. The judge's mutex
// guards it.
type hit struct {
	fault  int // its number; 0: the start of the cluster, or a nuisance
	cause  availability.Cause
	ending bool
	blocks bool         // while it lasts, the addresses that it affects need not be served
	waiver *excuse      // for that
	host   *host        // nil: it concerns all hosts
	peer   *host        // that it concerns too, or nil
	addrs  []netip.Addr // nil: it concerns all addresses
	exits  bool         // a process may exit because of these addresses, and hand its others over
	claims bool         // another machine may claim the addresses
	erases bool         // their locks lose their records
	began  time.Duration
	over   time.Duration // when the fault has ended; 0: it lasts

	charged map[netip.Addr]bool // whose bounds include it, since they were last settled
	struck  map[netip.Addr]bool // that it has ever affected
	// until is when the bound of each address ends that it has affected while it lasted, had it come alone.
	until map[netip.Addr]time.Duration
}

// hitOf returns the beginning of a fault.
func (c *cluster) hitOf(f fault) hit {
	h := hit{fault: f.number, cause: f.kind.cause, blocks: f.kind.blocks, exits: len(f.kind.exits) > 0, erases: f.kind.erases}
	h.claims = slices.Contains(f.kind.exits, exitConflict)
	switch {
	case f.kind.scripted():
		h.cause, h.blocks = availability.NoConsul, true
	case f.kind.address:
		h.addrs = c.groupOf(c.addrs[f.addr])
	case f.kind.aims != nil:
		h.host = f.kind.aims(c, f)
	}
	if f.kind.pair {
		h.peer = c.hosts[f.peer]
	}
	if h.blocks {
		h.waiver = waiverOf(f.kind)
	}
	return h
}

// end returns the end of a fault. One that has blocked its addresses keeps its cause.
func (h hit) end() hit {
	if !h.blocks {
		h.cause = h.cause.End()
	}
	h.ending = true
	return h
}

// onlyConsul reports whether the hit is no more than a Consul that does not answer, or answers again.
func (h *hit) onlyConsul() bool { return h.cause == availability.NoConsul && !h.blocks }

// affects reports whether a hit is a cause for an address. One that is on its way may meet any host.
func (j *judge) affects(h *hit, addr netip.Addr, settled bool) bool {
	switch {
	case h.addrs != nil:
		return slices.Contains(h.addrs, addr) && (!settled || !h.struck[addr])
	case h.onlyConsul() && j.c.outages.inEffect(addr):
		return !settled
	case !settled:
		return true
	}
	return !h.struck[addr] && j.c.concerns(h, addr)
}

// concerns reports whether a hit is aimed at all hosts, or at one that has an address.
func (c *cluster) concerns(h *hit, addr netip.Addr) bool {
	return h.host == nil || c.has(h.host, addr) || (h.peer != nil && c.has(h.peer, addr))
}

// has reports whether a host has an address, its lock, or those of its group.
func (c *cluster) has(h *host, addr netip.Addr) bool {
	return slices.ContainsFunc(c.groupOf(addr), func(one netip.Addr) (bound bool) {
		c.locked(func() { bound = h.kernel.addresses[one] != nil })
		return bound || c.ledger.lock(c.keys.Lock(one.String())).Record.Node == h.name
	})
}

// add notes a hit, and charges it to the addresses that it affects.
func (j *judge) add(h hit) {
	j.mu.Lock()
	defer j.mu.Unlock()
	h.charged, h.struck, h.until = map[netip.Addr]bool{}, map[netip.Addr]bool{}, map[netip.Addr]time.Duration{}
	h.began = j.c.log.elapsed()
	for _, addr := range j.c.addrs {
		j.explainTransfers(addr) // before the fault changes what explains them
	}
	j.hits = append(j.hits, &h)
	for addr, a := range j.cases {
		clear(a.granted)
		a.restless, a.turns.owedSince = 0, h.began
		if a.checked && !a.Settled(h.began) && j.crowded(addr) { // the host check may give no verdict now
			j.chargeFor(excuseNamed(overlappingFaults), addr, availability.DeadLink, 0)
		}
		j.spread(addr)
	}
}

// spread charges an address with the hits that affect it by now.
func (j *judge) spread(addr netip.Addr) {
	a, now := j.cases[addr], j.c.log.elapsed()
	for i := 0; i < len(j.hits); i++ {
		h := j.hits[i]
		settled := a.Settled(now)
		if settled {
			delete(h.charged, addr)
		}
		if h.charged[addr] || h.cause == availability.Harmless || !j.affects(h, addr, settled) {
			continue
		}
		h.charged[addr], h.struck[addr] = true, true
		j.chargeHit(addr, h)
		if h.over == 0 && !h.ending && j.c.concerns(h, addr) {
			h.until[addr] = now + a.settings.Bound(h.cause)
		}
		if settled {
			i = -1 // the earlier hits may meet it on its way
		}
	}
}

func (j *judge) chargeHit(addr netip.Addr, h *hit) {
	cause, moves := h.cause, availability.MovesAlone
	if j.crowded(addr) {
		moves = availability.MovesAmongOthers
	} else if h.ending && cause == availability.Return {
		moves = 0
	}
	if h.onlyConsul() && j.c.outages.inEffect(addr) { // a move that is under way begins again, on the wire
		cause, moves = availability.LockLost, 0
	}
	if h.blocks && h.ending { // the bound of its cause counts from its end
		j.chargeFor(h.waiver, addr, cause, moves)
		cause = availability.Return
	}
	j.charge(addr, cause, moves)
}

// charge adds a cause to the bound of an address.
func (j *judge) charge(addr netip.Addr, cause availability.Cause, moves int) {
	j.chargeFor(nil, addr, cause, moves)
}

// chargeFor is charge on behalf of an excuse, which may be nil.
func (j *judge) chargeFor(e *excuse, addr netip.Addr, cause availability.Cause, moves int) {
	a, s := j.cases[addr], j.situation(addr)
	a.settings = j.c.settings(addr, cause)
	if j.crowded(addr) {
		a.settings.Proofs = j.c.settings(addr, availability.Return).Proofs
	}
	a.settings.Answering = !j.crowded(addr) && !slices.ContainsFunc(j.hits, func(h *hit) bool { return j.c.needsSilence(h, addr) })
	checked := a.settings.HostCheck > 0 && (cause == availability.DeadHost || cause == availability.DeadLink)
	slow := excusesWhere(func(e *excuse) bool { return checked && e.slow != nil && e.slow(s) })
	a.checked = checked && slowed(a.settings, slow, nil).HostCheck > 0
	a.offer(slow...)
	a.tell(e, func(one *availability.Judge, rejects *excuse) {
		one.Disturb(s.now, cause, slowed(a.settings, slow, rejects), moves)
	})
}

// needsSilence reports whether the proof after a hit must wait out a silence, although the owner's host answers. Another
// machine may have claimed the address. And without a record, a dead member may be the owner for as long as it has a key.
func (c *cluster) needsSilence(h *hit, addr netip.Addr) bool {
	erased := h.erases && slices.Contains(h.addrs, addr)
	return h.claims || (erased && c.nuisances.has(deadMember) && c.consul.Get(c.keys.Member(c.gone.name)) != nil)
}

// crowded reports whether several faults are felt. With failover, an outage of Consul is not among them.
func (j *judge) crowded(addr netip.Addr) bool {
	first := -1
	for _, h := range j.hits {
		switch {
		case h.onlyConsul() && j.c.outages.inEffect(addr):
		case first < 0:
			first = h.fault
		case h.fault != first:
			return true
		}
	}
	return false
}

// finish notes that a fault is over.
func (j *judge) finish(number int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, h := range j.hits {
		if h.fault == number && h.over == 0 {
			h.over = max(j.c.log.elapsed(), 1)
		}
	}
}

// expire forgets the hits whose faults have ended so long ago that no session of that time is left.
func (j *judge) expire() {
	j.hits = slices.DeleteFunc(j.hits, func(h *hit) bool {
		return h.over != 0 && j.c.log.elapsed()-h.over > 2*j.c.base.Consul.SessionTTL
	})
}
