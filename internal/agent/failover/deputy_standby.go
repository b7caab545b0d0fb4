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
	// bootSilence is how long an address must be silent before a host bids that knows only saved keys. Those do not name a
	// stand-in, whose answers may be slow, so the host waits for its next signal.
	bootSilence = interval
)

// standbyState is what a host knows while it does not serve the address.
type standbyState struct {
	watching    bool // it follows the owner on the wire, instead of in the keys
	loss        Loss // zero while the address is served, as far as this host knows
	lossSeenAt  time.Time
	polledAt    time.Time       // zero unless a poll awaits its answer
	lastVerdict time.Time       // DeadSince of the last verdict of the host check, which counts only once
	gone        map[string]bool // members that have stopped serving, and were not heard since
	claimants   claimants

	quietUntil  time.Time     // no bid before then
	backoff     time.Duration // the pause after the latest bind that took too long
	vetoesUntil time.Time     // no bid before then, unless the cause of the loss becomes known
	vetoed      bool          // no bid until Consul answers, or a member serves
	everVetoed  bool          // no offer until Consul answers: the owner may not know of the veto, and would leave in vain
	ownBid      *signal       // while it is being sent
	binding     bool          // that bid is won, so the kernel answers one that begins now
	unwitnessed time.Duration // the pause after the latest proof that found no witness; 0: there was none
	provedAt    time.Time     // when a proof without a bid last succeeded
}

// noteOwner records that a host has the address.
func (s *standbyState) noteOwner(by station) {
	s.loss, s.polledAt, s.vetoesUntil, s.unwitnessed = Loss{}, time.Time{}, time.Time{}, 0
	s.provedAt = time.Time{}
	delete(s.gone, by.node)
	s.claimants.note(by)
}

// noteGone takes a member out of the line until it is heard again.
func (s *standbyState) noteGone(node string) {
	if s.gone == nil {
		s.gone = map[string]bool{}
	}
	s.gone[node] = true
}

// noteLoss records that the address has lost its owner. A known loss is replaced only if its cause is Unanswered.
func (s *standbyState) noteLoss(l Loss) {
	s.noteGone(l.From)
	delete(s.claimants, l.From)
	if s.loss.Cause == "" || s.loss.Cause == Unanswered {
		s.loss, s.lossSeenAt = l, time.Now()
	}
}

// awaitWitness delays the next bid after a proof that did not end, twice as long as after the one before.
func (s *standbyState) awaitWitness() {
	s.unwitnessed = min(max(2*s.unwitnessed, interval), longestRetry)
	s.quietUntil = time.Now().Add(s.unwitnessed)
}

// stepStandby is the step of a host that does not serve the address.
func (d *Deputy) stepStandby(ctx context.Context, s Standing, failing bool) time.Duration {
	keys, _ := d.cluster.locks.State()
	owner := d.knownOwner(keys)
	if s.Dead != "" && s.Dead == owner.node && s.DeadSince != d.standby.lastVerdict {
		d.standby.lastVerdict = s.DeadSince
		d.standby.noteLoss(Loss{From: s.Dead, Heard: owner.mac != nil, Cause: HostDead, Since: s.DeadSince})
	}
	expected := d.cluster.lossExpected.Swap(false)
	if !d.cluster.lacksConsul(failing || expected || d.standby.loss.Cause != "" || d.cluster.recalled(keys)) {
		d.standby = standbyState{lastVerdict: d.standby.lastVerdict, quietUntil: d.standby.quietUntil}
		d.setWatched("")
		wait := d.stepStaleLock(ctx, keys, s, owner.at)
		if failing {
			return min(wait, interval)
		}
		return wait
	}
	d.watch(keys, owner.node)
	if d.standby.loss.Cause == "" {
		return d.poll(ctx, owner)
	}
	silent := d.standby.lossSeenAt
	if d.cluster.recalled(keys) && !d.seenServed {
		silent = silent.Add(bootSilence)
	}
	if !d.mayBid(keys, s) {
		return interval
	}
	fit, group, _ := d.inGroup(keys, s)
	ahead := keys.Ahead(d.name, d.cluster.locks.Node(), func(node string) bool { return d.standby.gone[node] })
	due := silent.Add(bidDelay(ahead, len(keys.Contenders(d.name)), fit, group))
	if wait := max(time.Until(due), time.Until(d.standby.quietUntil)); wait > 0 {
		return min(wait, interval)
	}
	own := signal{kind: kindBid, unfit: !fit || group == groupElsewhere, value: uint32(keys.Index)}
	if d.standby.loss.Cause == Unanswered {
		if d.standby.vetoesUntil.IsZero() {
			_ = d.messenger.send(ctx, own)
			d.standby.vetoesUntil = time.Now().Add(vetoTime)
		}
		if wait := time.Until(d.standby.vetoesUntil); wait > 0 {
			return wait
		}
	}
	if d.standby.unwitnessed > 0 {
		if !d.prove(ctx, d.suspects(owner)...) { // that takes far fewer frames than a bid
			d.standby.awaitWitness()
			return 0
		}
		d.standby.provedAt = time.Now()
	}
	d.runBid(ctx, keys, owner, own)
	return 0
}

// watch has the owner's host checked, as closely as this host's position in the line demands.
func (d *Deputy) watch(keys *leasestate.State, owner string) {
	if before, _ := d.Watched(); before != owner {
		d.standby.noteGone(before) // down the line, a host hears the successor before it misses the owner
	}
	position := int64(keys.Ahead(d.name, d.cluster.locks.Node(), func(node string) bool { return node == owner || d.standby.gone[node] }))
	if d.position.Swap(position) != position {
		d.cluster.rewatch()
	}
	d.standby.watching = true
	d.setWatched(owner)
}

// knownOwner returns the host that was last known to have the address: by the wire during this outage, else by the keys.
func (d *Deputy) knownOwner(keys *leasestate.State) station {
	if s := d.otherOwner.Load(); s != nil && (d.standby.watching || d.ServedElsewhere()) {
		return d.named(*s)
	}
	d.otherOwner.Store(nil)
	if _, owner := keys.Owner(d.name); owner != d.cluster.locks.Node() {
		return station{node: owner}
	}
	return station{}
}

// poll probes the address if its owner has not been heard lately. That finds a dead process, whose host answers.
func (d *Deputy) poll(ctx context.Context, owner station) time.Duration {
	if d.standby.polledAt.IsZero() {
		if wait := time.Until(owner.at.Add(d.cluster.period() + answerTime)); wait > 0 {
			return min(wait, interval)
		}
		d.messenger.tell(ctx, signal{kind: kindPoll}, owner)
		d.standby.polledAt = time.Now()
	}
	if wait := time.Until(d.standby.polledAt.Add(answerTime)); wait > 0 {
		return wait
	}
	d.standby.noteLoss(Loss{From: owner.node, Heard: owner.mac != nil, Cause: Unanswered, Since: d.standby.polledAt})
	return 0
}

// mayBid reports whether this host may bind the address, as far as it knows.
func (d *Deputy) mayBid(keys *leasestate.State, s Standing) bool {
	return s.Able && d.source().IsValid() && !d.standby.vetoed && forbidden(keys, d.name, d.cluster.locks.Node()) == nil
}

// onStandbySignal handles a signal for a host that does not serve the address.
func (d *Deputy) onStandbySignal(ctx context.Context, s Standing, from station) {
	keys, _ := d.cluster.locks.State()
	fit, group, _ := d.inGroup(keys, s)
	self := d.self(*cmp.Or(d.standby.ownBid, &signal{unfit: !fit || group == groupElsewhere})) // both bidders must compare the same two signals
	_, holder := keys.Owner(d.name)
	d.staleLock.noteSignal(from, holder, keys.Locks[d.name].Index, d.cluster.period())
	switch from.said.kind {
	case kindServing:
		d.standby.noteOwner(from)
		d.standby.vetoed = false
		_, member := keys.Members[d.cluster.locks.Node()] // else it could get no lock
		better := from.said.unfit && fit && group != groupElsewhere
		if better && !d.standby.everVetoed && d.mayBid(keys, s) && d.canProve(keys, from) && (member || d.cluster.lacksConsul(true)) {
			d.messenger.tell(ctx, signal{kind: kindOffer, value: uint32(keys.Index)}, from)
		}
	case kindStopped:
		delete(d.standby.claimants, from.node)
		if owner := d.otherOwner.Load(); owner == nil || slices.Equal(owner.mac, from.mac) || !d.ServedElsewhere() {
			d.otherOwner.Store(&station{mac: from.mac, node: from.node})
			d.standby.noteLoss(Loss{From: from.node, Heard: true, Cause: Stopped, Since: from.at})
		}
	case kindHolding, kindGiveWay:
		d.standby.quietUntil, d.standby.vetoed = from.at.Add(holderQuiet), false
		d.messenger.holder = from.mac
		d.standby.claimants.note(from)
	case kindBid:
		// A host does not join the bid of an equal, or the whole line would, one by one, while a proof runs.
		begun := d.standby.ownBid != nil || !d.standby.vetoesUntil.IsZero()
		if (outbids(from, self) || !begun && from.said.unfit == self.said.unfit) && !d.standby.binding {
			d.standby.quietUntil = later(d.standby.quietUntil, from.at.Add(bidderQuiet))
		}
	case kindVeto:
		if from.said.value == macSuffix(self.mac) && !d.standby.vetoed {
			d.standby.vetoed, d.standby.everVetoed = true, true
			d.log.Warn("not taking over without Consul, because a member knows that this host may not have the address", "node", from.name())
		}
	}
}

func later(a, b time.Time) time.Time { return slices.MaxFunc([]time.Time{a, b}, time.Time.Compare) }
