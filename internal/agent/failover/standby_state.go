package failover

import (
	"slices"
	"time"
)

// standbyState is what a host knows while it does not serve the address. Each part is forgotten as a whole.
type standbyState struct {
	quietUntil time.Time // no bid before then; never forgotten

	last     lastSigns  // until this host serves
	excluded exclusions // until Consul answers
	watch    wireWatch  // until this host serves or Consul answers
	vacancy  vacancy    // as long as watch, but only until another host is heard to have the address
	bid      ownBid     // until runBid returns
}

// lastSigns is what a standby notes of other hosts even while Consul answers, because an outage is noticed late.
type lastSigns struct {
	verdict time.Time // DeadSince of the last verdict of the host check, which counts only once
	holder  string    // the last member to signal a takeover, unless another one has signalled that it serves
}

// exclusions says which hosts are out of the election, although the keys list them.
type exclusions struct {
	gone   map[string]bool // members that have stopped serving, and were not heard since
	vetoed bool            // this host must not bid until a member signals that it serves or has the lock
}

// wireWatch is what a standby without Consul learns while the address passes from one owner to the next.
type wireWatch struct {
	begun      bool // this host follows the owner on the wire, instead of in the keys
	claimants  claimants
	backoff    time.Duration // the pause after the latest bind that took too long
	everVetoed bool          // this host makes no offer: the owner may not know of the veto, and would leave in vain
}

// A vacancy is a time in which the address seems to have no owner. It begins with a poll or a loss.
type vacancy struct {
	polledAt    time.Time // when this host polled the address; zero if it has not
	silentSince time.Time // polledAt, if the owner is unknown and this host has been able to hear it ever since; else zero
	loss        Loss      // zero while the address may still be served
	lossSeenAt  time.Time
	vetoesUntil time.Time     // no bid before then, unless the cause of the loss becomes known
	unwitnessed time.Duration // the pause after the latest proof that found no witness; 0: there was none
	provedAt    time.Time     // when a proof without a bid last succeeded
	rival       rival
}

// rival is the other member whose bid this host has heard last.
type rival struct {
	first station // its first signal of that bid
	last  time.Time
}

// persists notes a signal, and reports whether its sender has been bidding for a while. An invitation of vetoes is a single signal.
func (r *rival) persists(from station) bool {
	if !slices.Equal(r.first.mac, from.mac) || from.at.Sub(r.last) > bidPause {
		r.first = from
	}
	r.last = from.at
	return from.at.Sub(r.first.at) >= bindWithin
}

// ownBid is the bid that this host is sending.
type ownBid struct {
	signal  *signal // nil: there is none
	binding bool    // it has won, and ignores later bids: this kernel will answer them
}

// resetAsOff forgets all parts, because the mode is off.
func (s *standbyState) resetAsOff() { *s = standbyState{quietUntil: s.quietUntil} }

// resetAsOwner forgets the parts that end when this host serves.
func (s *standbyState) resetAsOwner() {
	*s = standbyState{quietUntil: s.quietUntil, excluded: s.excluded}
}

// resetWithConsul forgets the parts that end when Consul answers.
func (s *standbyState) resetWithConsul() { *s = standbyState{quietUntil: s.quietUntil, last: s.last} }

// keepQuiet puts off this host's next bid until a time at least. A bid that is under way is lost.
func (s *standbyState) keepQuiet(until time.Time) { s.quietUntil = later(s.quietUntil, until) }

// ownerLost reports whether the address has no owner, as far as this host knows.
func (s *standbyState) ownerLost() bool { return s.vacancy.loss.Cause != "" }

// noteOwner records that a host has the address.
func (s *standbyState) noteOwner(by station) {
	s.vacancy = vacancy{}
	delete(s.excluded.gone, by.node)
	s.watch.claimants.note(by)
}

// noteGone excludes a member from the ranking until it is heard again, so that no bid waits for it.
func (s *standbyState) noteGone(node string) {
	if s.excluded.gone == nil {
		s.excluded.gone = map[string]bool{}
	}
	s.excluded.gone[node] = true
}

// noteLoss records that the address has lost its owner. A known loss is replaced only if its cause is Unanswered.
func (s *standbyState) noteLoss(l Loss) {
	s.noteGone(l.From)
	delete(s.watch.claimants, l.From)
	if !s.ownerLost() || s.vacancy.loss.Cause == Unanswered {
		s.vacancy.loss, s.vacancy.lossSeenAt = l, time.Now()
	}
}

// backOffUnwitnessed delays the next bid after a proof that did not end, twice as long as after the one before.
func (s *standbyState) backOffUnwitnessed() {
	s.vacancy.unwitnessed = min(max(2*s.vacancy.unwitnessed, interval), longestRetry)
	s.quietUntil, s.vacancy.silentSince = time.Now().Add(s.vacancy.unwitnessed), time.Time{}
}
