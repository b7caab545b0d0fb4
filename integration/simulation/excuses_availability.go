package simulation

import (
	"net/netip"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/config"
)

// A situation is what the conditions of the excuses for availability see of one address. The judge's mutex is held.
type situation struct {
	*cluster
	addr     netip.Addr
	past     *judged
	now      time.Duration
	from, to *host // of a move or a transfer; to is nil while the address is down
}

func (s situation) anyHost(is func(*host) bool) bool { return slices.ContainsFunc(s.hosts, is) }

// The address is down.

func (s situation) lacksConsul() bool {
	return !s.anyHost(func(h *host) bool { return s.mayTake(h, s.addr) })
}

func (s situation) waitsToSend() bool       { return s.waitsFor((*host).couldNotSend) }
func (s situation) waitsAfterRelease() bool { return s.waitsFor((*host).holdsOff) }

func (s situation) waitsForHook() bool {
	return s.waitsFor(func(h *host, _ netip.Addr) bool { return s.hookDelaysExit(h) })
}

// waitsFor reports whether no host can serve the address, and one could but for a handicap.
func (s situation) waitsFor(handicap func(*host, netip.Addr) bool) bool {
	return s.anyHost(func(h *host) bool { return handicap(h, s.addr) && s.mayTake(h, s.addr) }) &&
		!s.anyHost(func(h *host) bool { return s.isReady(h) })
}

// isReady reports whether a host can serve the address, and no hook keeps its next process from starting.
func (s situation) isReady(h *host) bool { return s.canServe(h, s.addr) && !s.hookDelaysExit(h) }

// hookDelaysExit reports whether a host runs a hook for an address that it has lost by a fault, for which its process may exit.
func (s situation) hookDelaysExit(h *host) bool {
	p := h.latest.Load()
	return p != nil && slices.ContainsFunc(s.addrs, func(lost netip.Addr) bool {
		endsProcess := func(fault *hit) bool { return fault.exits && fault.struck[lost] }
		return p.diary.runsFor(lost) && !slices.Contains(s.ownersOf(lost), h) && slices.ContainsFunc(s.judge.hits, endsProcess)
	})
}

func (s situation) leftAlone() bool { return s.allBackOff(s.addr) }

// lacksGateway does not hold if the gateway is a host, and its death is the only fault: the members are witnesses of that.
func (s situation) lacksGateway() bool {
	if !s.routerSilent() {
		return false
	}
	alone := s.alone.Load()
	needsBid := !s.anyHost(func(h *host) bool { return s.isReady(h) && s.reachesConsul(h) })
	return (needsBid && !alone) || slices.ContainsFunc(s.net.kernels, func(k *kernel) (silent bool) {
		s.locked(func() { silent = (!k.reachable() || k.mute) && !(alone && k.own == s.net.router) })
		return silent && (s.erased() || s.had(k.name, s.addr, s.past.served-s.feltFor()))
	})
}

// erased reports whether the lock has lost its record since about when the address was last served. Any host may have it then.
func (s situation) erased() bool {
	at := s.ledger.custodyOf(s.lockOf(s.addr)).erased
	return at != 0 && at > s.past.served-s.feltFor()
}

func (s situation) lastMemberLacksWitness() bool {
	holder := s.holderOf(s.addr)
	return s.nuisances.has(deadGateway) && s.erased() && !s.anyHost(func(h *host) bool { return h != holder && s.isMember(h) })
}

func (s situation) deadEndUnnoticed() (unnoticed bool) {
	if h := s.holderOf(s.addr); h != nil && len(s.hosts) == 2 && s.reachesConsul(h) {
		s.locked(func() { unnoticed = !s.net.hasGateway() && (h.kernel.stalled || h.kernel.egress == egressDrop) })
	}
	return unnoticed
}

func (s situation) failureUnnoticed() bool {
	return slices.ContainsFunc(s.ownersOf(s.addr), func(h *host) bool { return s.healthUnknown(h, s.addr) })
}

// outsiderDistrusted holds if only Consul checks the service of an owner with Consul, and each host that could relieve it lacks Consul.
func (s situation) outsiderDistrusted() bool {
	distrusts := func(h *host) bool {
		reaches := s.reachesConsul(h)
		s.mu.Lock()
		defer s.mu.Unlock()
		return reaches && h.asksConsul(s.addr) && !slices.ContainsFunc(h.ownChecks(s.addr), isLocal)
	}
	return slices.ContainsFunc(s.ownersOf(s.addr), distrusts) &&
		!s.anyHost(func(h *host) bool { return s.reachesConsul(h) && s.isReady(h) && h.fitFor(s.addr) })
}

// The host check is slow.

func (s situation) amongFaults() bool { return s.judge.crowded(s.addr) }

// switchAnswers holds because members without a gateway ask for each other once a second.
func (s situation) switchAnswers() (answers bool) {
	s.locked(func() { answers = !s.net.hasGateway() && s.net.segment.suppression == answersProbes })
	return answers && s.hostCheck(s.addr) >= sec
}

// The lock is transferred.

func (s situation) preempted() bool {
	from, to := s.from.placement(s.addr), s.to.placement(s.addr)
	return from.PreemptDelay > 0 && to.Priority <= from.Priority
}

// leavesWarning holds a little longer than the warning, which the owner's check must first see end. A Consul agent that does
// not answer shows no end.
func (s situation) leavesWarning() bool {
	late := s.checkTime(s.vipOf(s.addr)) + s.hookTimeout() + 2*s.nuisances.consulDelay() + sec
	s.mu.Lock()
	defer s.mu.Unlock()
	seen := s.from.handicaps.services[probing{web.Service, true}].health
	return s.from.heedsWarnings(s.addr) && (seen.warns || s.from.warnings.causes > 0 || s.lately(s.from.warnings.last, late))
}

func (s situation) preemptedIntoLoad() bool {
	preempted := s.preempted()
	s.mu.Lock()
	defer s.mu.Unlock()
	return preempted && s.to.warnings.weak > 0 && s.to.heedsWarnings(s.addr) && !s.judge.loops.loops(s.to, s.addr)
}

// placement returns a host's configuration of an address, with the priority that an operator's signals have left.
func (h *host) placement(addr netip.Addr) config.VIP {
	h.cluster.mu.Lock()
	defer h.cluster.mu.Unlock()
	v, _ := h.vip(addr)
	if p := h.latest.Load(); p != nil {
		v.Priority += p.offset
	}
	return v
}

func (s situation) gathers() bool {
	others := slices.DeleteFunc(s.groupOf(s.addr), func(other netip.Addr) bool { return other == s.addr })
	late := settleStep + s.nuisances.consulDelay() // the owner's keys may be that old
	return slices.ContainsFunc(others, func(other netip.Addr) bool { return s.had(s.to.name, other, s.now-late) })
}

// The address leaves a host.

func (s situation) bystander() bool {
	return slices.ContainsFunc(s.judge.hits, func(h *hit) bool {
		lost := func(addr netip.Addr) bool {
			return addr != s.addr && s.had(s.from.name, addr, max(h.began, s.now-s.stopWithin())) && s.ownerOf(addr) != s.from
		}
		charged := slices.Contains(h.addrs, s.addr) && !s.past.Settled(s.now) // a mute stranger is found after its bound
		return h.exits && !h.ending && !charged && slices.ContainsFunc(h.addrs, lost)
	})
}

func (s situation) followsGroup() bool {
	group := s.groupOf(s.addr)
	first := group[max(slices.IndexFunc(group, s.failsOver), 0)] // an address without the mode cannot lead
	leader := s.ownerOf(first)
	apart := first != s.addr && leader != nil && leader != s.from
	standsIn := s.holderOf(s.addr) != s.from && s.outages.of(s.from).outage.Felt(s.now) // it notices Consul only at its next try
	return apart && (s.to == nil || s.to == leader) && s.failsOver(s.addr) && (standsIn || !s.reachesConsul(s.from))
}

func (s situation) givesWay() bool {
	waited := s.failsOver(s.addr) || (s.vipOf(s.addr).OnOutage.Keeps() && s.past.Settled(s.now)) // for a keeper, after a severe outage
	return waited && s.outages.of(s.from).outage.GivesWay(s.now) && s.anyHost(s.reachesConsul)
}

func (s situation) returnsToHolder() (returns bool) {
	if s.to == nil || s.to != s.holderOf(s.addr) || !s.failsOver(s.addr) {
		return false
	}
	held := s.ledger.custodyOf(s.lockOf(s.addr)).since
	s.locked(func() {
		o := s.net.client.ended[s.addr]
		returns = o != nil && held < o.since && s.now-o.until <= outcomeAfter+settleStep
	})
	return returns
}

func (s situation) backOffEnds() bool {
	return slices.ContainsFunc(s.groupOf(s.addr), func(addr netip.Addr) bool {
		return s.from.couldNotSend(addr) || (s.anyBacksOff(addr) && !s.couldServe(s.from, addr))
	})
}

func (s situation) wasStopgap() bool { return s.from != s.past.fitOwner && !s.from.fitFor(s.addr) }

func (s situation) heardNobody() bool { return s.works(s.from) && s.from.lackedWitness() }
