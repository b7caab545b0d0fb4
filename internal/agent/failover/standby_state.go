package failover

import (
	"slices"
	"time"
)

// standbyState is what a host knows while it does not serve the address. Each part is forgotten as a whole, at the moment that
// its comment names.
type standbyState struct {
	quietUntil time.Time // this host does not bid before this time; never forgotten

	last     lastSigns  // forgotten when this host serves
	excluded exclusions // forgotten when Consul answers
	watch    wireWatch  // forgotten when this host serves or Consul answers
	vacancy  vacancy    // forgotten with watch, and also when another host is heard to have the address
	bid      ownBid     // forgotten when runBid returns
}

// lastSigns is what a standby notes of other hosts even while Consul answers, because an outage is noticed late.
type lastSigns struct {
	verdict time.Time // LocalState.DeadSince of the host check's last verdict, so that each verdict counts only once
	holder  string    // the last member to signal a takeover; empty once a member has signalled that it serves
}

// exclusions says which hosts are out of the election, although the keys list them.
type exclusions struct {
	gone   map[string]bool // members that have stopped serving, and were not heard since
	vetoed bool            // this host must not bid until a member signals that it serves or has the lock
}

// wireWatch is what a standby without Consul learns while the address passes from one owner to the next.
type wireWatch struct {
	begun     bool // this host follows the owner on the segment, instead of in the keys
	claimants claimants
	backoff   time.Duration // the pause in bidding after this host last won a bid, but failed to bind in time
	// This host has had a veto in this outage, so it makes no offer. The owner may not know of the veto, and would leave in
	// vain.
	everVetoed bool
}

// A vacancy is a time in which the address seems to have no owner. It begins with a poll or a loss.
type vacancy struct {
	polledAt    time.Time // when this host polled the address; zero if it has not
	silentSince time.Time // since when the address is silent, if its owner is unknown; zero if this host may have been deaf
	loss        Loss      // zero while the address may still be served
	lossSeenAt  time.Time
	vetoesUntil time.Time     // until when this host waits for vetoes, unless the cause of the loss becomes known
	unwitnessed time.Duration // the pause after the latest proof that found no witness; 0 if no proof has failed
	provedAt    time.Time     // when a proof without a bid last succeeded
	rival       rival
}

// rival is the other member whose bid this host has heard last.
type rival struct {
	first station // the rival, with the first signal of its current bid
	last  time.Time
}

// persists notes a signal, and reports whether its sender has been bidding for a while. A member that only invites vetoes sends
// a single signal, and so does not persist.
func (r *rival) persists(from station) bool {
	if !slices.Equal(r.first.mac, from.mac) || from.at.Sub(r.last) > bidPause {
		r.first = from
	}
	r.last = from.at
	return from.at.Sub(r.first.at) >= bindWithin
}

// ownBid is the bid that this host is sending.
type ownBid struct {
	signal  *signal // the signal that this host repeats; nil while it does not bid
	binding bool    // the bid has won, so later bids are ignored: this host's kernel will answer them
}

// resetAsOff forgets all parts, because the mode is off.
func (s *standbyState) resetAsOff() { *s = standbyState{quietUntil: s.quietUntil} }

// resetAsOwner forgets the parts that end when this host serves.
func (s *standbyState) resetAsOwner() {
	*s = standbyState{quietUntil: s.quietUntil, excluded: s.excluded}
}

// resetWithConsul forgets the parts that end when Consul answers.
func (s *standbyState) resetWithConsul() { *s = standbyState{quietUntil: s.quietUntil, last: s.last} }

// keepQuiet keeps this host from bidding before the time until. A bid that is under way is lost.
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

// noteLoss records that the address has lost its owner. The new loss replaces an earlier loss only if the earlier cause is
// Unanswered, which explains nothing.
func (s *standbyState) noteLoss(l Loss) {
	s.noteGone(l.From)
	delete(s.watch.claimants, l.From)
	if !s.ownerLost() || s.vacancy.loss.Cause == Unanswered {
		s.vacancy.loss = l
		s.vacancy.lossSeenAt = time.Now()
	}
}

// backOffUnwitnessed delays the next bid after a proof that did not end. The delay doubles with each such proof, up to
// longestRetry.
func (s *standbyState) backOffUnwitnessed() {
	s.vacancy.unwitnessed = min(max(2*s.vacancy.unwitnessed, interval), longestRetry)
	s.quietUntil = time.Now().Add(s.vacancy.unwitnessed)
	s.vacancy.silentSince = time.Time{}
}
