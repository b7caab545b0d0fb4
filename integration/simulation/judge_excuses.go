package simulation

import (
	"net/netip"
	"slices"

	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

func (j *judge) situation(addr netip.Addr) situation {
	return situation{cluster: j.c, addr: addr, past: j.cases[addr], now: j.c.log.elapsed()}
}

// grant gives an address what an excuse allows.
func (j *judge) grant(addr netip.Addr, e *excuse) {
	a := j.cases[addr]
	a.granted[e]++
	j.c.log.add("judge", "%s has the excuse %q", addr, e.name)
	if e.bound.adds == availability.Harmless {
		a.tell(e, func(one *availability.Judge, _ *excuse) { one.Allow(e.bound.moves) })
		return
	}
	j.chargeFor(e, addr, e.bound.adds, e.bound.moves)
}

// usedUp reports whether an address has had an excuse as often as its bound allows.
func (j *judge) usedUp(addr netip.Addr, e *excuse) bool {
	return j.cases[addr].granted[e] >= e.bound.times(len(j.c.hosts))
}

// explain looks for causes that no fault has announced, when an address has just left a host.
func (j *judge) explain(addr netip.Addr, from, to *host) {
	a, s := j.cases[addr], j.situation(addr)
	s.from, s.to = from, to
	for _, e := range excuses {
		if from != nil && e.leaves != nil && !slices.Contains(a.explained, e) && !j.usedUp(addr, e) && e.leaves(s) {
			a.explained = append(a.explained, e)
			j.grant(addr, e)
		}
	}
}

// explainTransfers looks for the causes of the transfers that no fault and no operator has asked for. They may come long
// after a fault.
func (j *judge) explainTransfers(addr netip.Addr) {
	for _, t := range j.c.ledger.takeTransfers(j.c.lockOf(addr)) {
		s := j.situation(addr)
		s.from, s.to = j.c.named(t.from), j.c.named(t.to)
		if !j.c.voluntary(addr, t) {
			continue
		}
		if n := j.loops.countReturn(addr, s.from, s.to); n > mostReturns {
			j.c.violate("%s has moved back %d times to %s, whose service is in a crash loop", addr, n, t.to)
		}
		if i := slices.IndexFunc(excuses, func(e *excuse) bool { return e.transfer != nil && !j.usedUp(addr, e) && e.transfer(s) }); i >= 0 {
			j.grantTransfer(addr, excuses[i])
		}
	}
}

// voluntary reports whether a transfer moves an address away from a host that could have kept it.
func (c *cluster) voluntary(addr netip.Addr, t transfer) bool {
	from, to := c.named(t.from), c.named(t.to)
	var there bool
	c.locked(func() { a := to.kernel.addresses[addr]; there = a != nil && a.added < t.at })
	lessFit := !from.fitFor(addr) && to.fitFor(addr)
	return !there && !lessFit && c.mayKeep(from, addr) && !from.askedToRelease(addr, 2*settleStep+c.hookTimeout())
}

// grantTransfer grants an excuse to an address, and its time to the rest of the group.
func (j *judge) grantTransfer(addr netip.Addr, e *excuse) {
	for _, one := range j.c.groupOf(addr) {
		a := j.cases[one]
		a.ranked, a.rankedBy = j.c.log.elapsed(), e
		if e.name == backToTheLoad {
			a.restless = 0
		}
		if one == addr {
			j.grant(addr, e)
		} else if a.Settled(a.ranked) {
			j.chargeFor(e, one, e.bound.adds, 0)
		}
	}
}

// slowed returns settings without a host check, if there is an excuse besides but.
func slowed(s availability.Settings, by []*excuse, but *excuse) availability.Settings {
	for _, e := range by {
		if e != but {
			s.HostCheck = 0
		}
	}
	return s
}

// waivers returns the excuses of the faults that block an address now.
func (j *judge) waivers(addr netip.Addr) (waivers []*excuse) {
	for _, h := range j.hits {
		if h.waiver != nil && h.over == 0 && !h.ending && h.struck[addr] {
			waivers = append(waivers, h.waiver)
		}
	}
	return waivers
}

// waive lets an address move during those faults, and finish a move after them.
func (j *judge) waive(addr netip.Addr) {
	a, now := j.cases[addr], j.c.log.elapsed()
	for _, e := range j.waivers(addr) {
		a.tell(e, func(one *availability.Judge, _ *excuse) { one.Waive(now, e.bound.adds, a.settings.Bound(e.bound.adds)) })
	}
}

// judgedByTest is no limit of the product: a scripted test judges availability itself.
var judgedByTest = &excuse{name: "scripted", bound: anyMoves}

// waiverOf returns the excuse that lasts while a kind of fault blocks addresses, or nil.
func waiverOf(k *kind) *excuse {
	if k.scripted() {
		return judgedByTest
	}
	for _, e := range excuses {
		if slices.Contains(e.during, k.name) {
			return e
		}
	}
	return nil
}

// decide asks the judges of an address, and counts the excuses that they have needed.
func (j *judge) decide(addr netip.Addr, verdict func(*availability.Judge, *excuse) error) error {
	needed, err := j.cases[addr].ask(verdict)
	for _, e := range needed {
		j.c.net.needs.note(e, addr)
		j.noteExcused(addr)
	}
	return err
}

// noteExcused notes an excuse for the faults that affect an address: those that last, and those whose bounds do.
func (j *judge) noteExcused(addr netip.Addr) {
	for _, h := range j.hits {
		lasts := h.over == 0 && (h.onlyConsul() || h.struck[addr] && (h.blocks || j.c.concerns(h, addr)))
		if lasts || j.c.log.elapsed() < h.until[addr] {
			j.cases[addr].excused[h.fault] = true
		}
	}
}

// excused reports whether a fault has had an excuse for one of some addresses.
func (j *judge) excused(f fault, addrs []netip.Addr) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.ContainsFunc(addrs, func(addr netip.Addr) bool {
		return j.cases[addr].excused[f.number] || j.cases[addr].excused[-f.number]
	})
}
