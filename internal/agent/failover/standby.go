package failover

import (
	"cmp"
	"context"
	"slices"
	"time"

	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

const (
	// answerTime is how long a standby waits for an answer to its poll.
	answerTime = 100 * time.Millisecond
	// holderQuiet is how long nobody bids after a signal of the lock's holder, and bidderQuiet after a better bid.
	holderQuiet = time.Second
	bidderQuiet = 100 * time.Millisecond
	// bootSilence delays the first bid after a start without Consul. The saved keys name no stand-in, and a slow one might not answer
	// a bid in time, so the host waits long enough to hear its periodic signal.
	bootSilence = interval
)

// stepStandby is the step of a host that does not serve the address.
//
// Without Consul, the first twelve in line check the host that answers for the address, at the same rates as with Consul.
// Every standby polls the address if that host has not signalled for a second. A standby whose host check has failed may bid
// even if Consul then answers late, because a bid is faster than a slow Consul.
func (e *Elector) stepStandby(ctx context.Context, s LocalState, failing bool) time.Duration {
	keys, _ := e.cluster.locks.State()
	owner := e.knownOwner(keys)
	if s.Dead != "" && s.Dead == owner.node && s.DeadSince != e.standby.last.verdict {
		e.standby.last.verdict = s.DeadSince
		e.standby.noteLoss(Loss{From: s.Dead, Heard: owner.mac != nil, Cause: HostDead, Since: s.DeadSince})
	}
	expected := e.cluster.lossExpected.Swap(false)
	if !e.cluster.lacksConsul(failing || expected || e.standby.ownerLost() || e.cluster.recalled(keys)) {
		e.standby.resetWithConsul()
		e.setWatched("")
		wait := e.stepStaleLock(ctx, keys, s, owner.at)
		if failing {
			return min(wait, interval)
		}
		return wait
	}
	e.watch(keys, owner.node)
	if e.standby.vacancy.loss.Cause == "" {
		return e.poll(ctx, owner)
	}
	if here, _ := e.link.State(); !here.Up || !e.link.SilentSince().IsZero() {
		e.standby.vacancy.silentSince = time.Time{}
	}
	silent := e.standby.vacancy.lossSeenAt
	if e.cluster.recalled(keys) && !e.seenServed {
		silent = silent.Add(bootSilence)
	}
	if !e.mayBid(keys, s) {
		return interval
	}
	fit, group, _ := e.inGroup(keys, s)
	ahead := keys.Ahead(e.name, e.cluster.locks.Node(), func(node string) bool { return e.standby.excluded.gone[node] })
	due := silent.Add(bidDelay(ahead, len(keys.Contenders(e.name)), fit, group))
	if wait := max(time.Until(due), time.Until(e.standby.quietUntil)); wait > 0 {
		return min(wait, interval)
	}
	own := signal{kind: kindBid, unfit: !fit || group == groupElsewhere, value: uint32(keys.Index)}
	if e.standby.vacancy.loss.Cause == Unanswered {
		if e.standby.vacancy.vetoesUntil.IsZero() {
			_ = e.messenger.send(ctx, own)
			e.standby.vacancy.vetoesUntil = time.Now().Add(vetoTime)
		}
		if wait := time.Until(e.standby.vacancy.vetoesUntil); wait > 0 {
			return wait
		}
	}
	if e.standby.vacancy.unwitnessed > 0 {
		if !e.proveForBid(ctx, e.suspects(owner), time.Now()) { // that takes far fewer frames than a bid
			e.standby.awaitWitness()
			return 0
		}
		e.standby.vacancy.provedAt = time.Now()
	}
	e.runBid(ctx, keys, owner, own)
	return 0
}

// watch points the host check at the owner. This host's position in the ranking decides how often it checks.
func (e *Elector) watch(keys *leasestate.State, owner string) {
	if before, _ := e.Watched(); before != owner {
		e.standby.noteGone(before) // a low-ranked host checks rarely, and may hear the new owner before it finds the old one dead
	}
	position := int64(keys.Ahead(e.name, e.cluster.locks.Node(), func(node string) bool { return node == owner || e.standby.excluded.gone[node] }))
	if e.position.Swap(position) != position {
		e.cluster.rewatch()
	}
	e.standby.watch.begun = true
	e.setWatched(owner)
}

// knownOwner returns the host that was last known to have the address: by the wire during this outage, else by the keys.
func (e *Elector) knownOwner(keys *leasestate.State) station {
	if s := e.otherOwner.Load(); s != nil && (e.standby.watch.begun || e.ServedElsewhere()) {
		return e.named(*s)
	}
	e.otherOwner.Store(nil)
	if _, owner := keys.Owner(e.name); owner != e.cluster.locks.Node() {
		return station{node: owner}
	}
	return station{}
}

// poll probes the address if its owner has not been heard lately. That finds a dead process, whose host answers.
func (e *Elector) poll(ctx context.Context, owner station) time.Duration {
	if e.standby.vacancy.polledAt.IsZero() {
		if wait := time.Until(owner.at.Add(e.cluster.period() + answerTime)); wait > 0 {
			return min(wait, interval)
		}
		e.messenger.tell(ctx, signal{kind: kindPoll}, owner)
		e.standby.vacancy.polledAt = time.Now()
	}
	if owner.node == "" && e.pollWitnessed(ctx) {
		e.standby.vacancy.silentSince = e.standby.vacancy.polledAt
	}
	if wait := time.Until(e.standby.vacancy.polledAt.Add(answerTime)); wait > 0 {
		return wait
	}
	e.standby.noteLoss(Loss{From: owner.node, Heard: owner.mac != nil, Cause: Unanswered, Since: e.standby.vacancy.polledAt})
	return 0
}

// pollWitnessed reports whether a witness has answered a request that followed the poll. If not, it sends such a request.
func (e *Elector) pollWitnessed(ctx context.Context) bool {
	f := flush{elector: e, stations: e.witnesses(), began: e.standby.vacancy.polledAt}
	return f.done(ctx)
}

// mayBid reports whether this host may bind the address, as far as it knows.
func (e *Elector) mayBid(keys *leasestate.State, s LocalState) bool {
	return s.Able && e.source().IsValid() && !e.standby.excluded.vetoed && forbidden(keys, e.name, e.cluster.locks.Node()) == nil
}

// onStandbySignal handles a signal for a host that does not serve the address.
func (e *Elector) onStandbySignal(ctx context.Context, s LocalState, from station) {
	keys, _ := e.cluster.locks.State()
	fit, group, _ := e.inGroup(keys, s)
	self := e.self(*cmp.Or(e.standby.bid.signal, &signal{unfit: !fit || group == groupElsewhere})) // both bidders must compare the same two signals
	_, holder := keys.Owner(e.name)
	e.staleLock.noteSignal(from, holder, keys.Locks[e.name].Index, e.cluster.period())
	switch from.said.kind {
	case kindServing:
		e.standby.noteOwner(from)
		e.standby.excluded.vetoed, e.standby.last.holder = false, ""
		_, member := keys.Members[e.cluster.locks.Node()] // while Consul works, a host without a session could not take over
		better := from.said.unfit && fit && group != groupElsewhere && e.hearsOnOtherLinks(ctx, keys)
		if better && !e.standby.watch.everVetoed && e.mayBid(keys, s) && e.canProve(keys, from) && (member || e.cluster.lacksConsul(true)) {
			e.messenger.tell(ctx, signal{kind: kindOffer, value: uint32(keys.Index)}, from)
		}
	case kindStopped:
		delete(e.standby.watch.claimants, from.node)
		if e.standby.last.holder == from.node {
			e.standby.last.holder = ""
		}
		if owner := e.otherOwner.Load(); owner == nil || slices.Equal(owner.mac, from.mac) || !e.ServedElsewhere() {
			e.otherOwner.Store(&station{mac: from.mac, node: from.node})
			e.standby.noteLoss(Loss{From: from.node, Heard: true, Cause: Stopped, Since: from.at})
		}
	case kindHolding, kindGiveWay:
		e.standby.quietUntil, e.standby.excluded.vetoed = from.at.Add(holderQuiet), false
		e.messenger.holder, e.standby.last.holder = from.mac, from.node
		e.standby.watch.claimants.note(from)
	case kindBid:
		// Begin no bid while an equally fit host bids. Otherwise all standbys would join in, one by one, during a long proof.
		begun := e.standby.bid.signal != nil || !e.standby.vacancy.vetoesUntil.IsZero()
		if (outbids(from, self) || !begun && from.said.unfit == self.said.unfit) && !e.standby.bid.binding {
			e.standby.keepQuiet(from.at.Add(bidderQuiet))
		}
	case kindVeto:
		if from.said.value == macSuffix(self.mac) && !e.standby.excluded.vetoed {
			e.standby.excluded.vetoed, e.standby.watch.everVetoed = true, true
			e.log.Warn("not taking over without Consul, because a member knows that this host may not have the address", "node", from.name())
		}
	}
}

func later(a, b time.Time) time.Time { return slices.MaxFunc([]time.Time{a, b}, time.Time.Compare) }
