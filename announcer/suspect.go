package announcer

import (
	"context"
	"net"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/announcer/internal/evidence"
	"github.com/consul-vip/consul-vip/announcer/internal/frame"
	"github.com/consul-vip/consul-vip/internal/lib/latest"
)

// suspectKind says why a station may have the address.
type suspectKind int

const (
	owner    suspectKind = iota // it had the address
	stranger                    // it claimed the address before the proof, and its next answer ends the proof
	unlisted                    // it claimed the address during the proof, or a switch did in its name
)

// A suspect probes one station that may have the address, and reports to the judge. Each has a goroutine.
type suspect struct {
	proof    *proof
	kind     suspectKind
	host     Host      // our own MACs are left out; if no MAC remains, the station is unknown
	neighbor *neighbor // nil: it cannot be asked for its own address
	pinger   *pinger
	news     latest.Wake // set after its evidence may have been erased

	// Guarded by proof.mu.
	facts      *evidence.Suspect
	wait       ProofWait // after its last round
	hadAddress bool      // it is a previous owner, or has answered for the address itself
	resting    bool      // it was cleared, and waits for the others

	// The goroutine of the suspect owns all following fields.
	witnesses *witnesses
	progress  evidence.Progress // after its last round
	rounds    roundHistory
}

// add adds a suspect, whose facts the caller sets. p.mu is locked, or nothing else has p yet.
func (p *proof) add(kind suspectKind, h Host) *suspect {
	c, family := p.config, p.neighbors.family
	s := &suspect{proof: p, kind: kind, host: h, hadAddress: kind == owner, news: latest.NewWake()}
	s.witnesses = newWitnesses(p.neighbors, c.Witnesses, c.Source, h, s.excludes)
	s.witnesses.otherWires = c.Others
	named := kind == owner && !s.unknown() && family.has(c.Source)
	if named && family.has(h.Addr) {
		s.neighbor = p.neighbors.of(h, c.Source)
	}
	s.pinger = p.neighbors.newPinger(h)
	s.pinger.off = !named || !p.sender.canPing()
	p.suspects = append(p.suspects, s)
	p.added.Set()
	return s
}

func (s *suspect) unknown() bool { return len(s.host.MACs) == 0 }

// target returns the MAC to send probes to.
func (s *suspect) target() net.HardwareAddr {
	if s.unknown() {
		return frame.Broadcast
	}
	return net.HardwareAddr(s.progress.Target)
}

// excludes reports whether a MAC cannot be a witness for s: it is the suspect's own, or that of another previous owner
// that has not let go. That one may be dead, and the proof would wait for its answer in vain.
func (s *suspect) excludes(mac net.HardwareAddr) bool {
	s.proof.mu.Lock()
	defer s.proof.mu.Unlock()
	return s.host.Has(mac) || slices.ContainsFunc(s.proof.suspects, func(o *suspect) bool {
		reason, _ := o.facts.Cleared()
		return o.hadAddress && o.host.Has(mac) && reason != evidence.LetGo
	})
}

// follow probes the station until the proof ends, or returns the error that has to end it.
func (s *suspect) follow(ctx context.Context) error {
	p := s.proof
	defer s.setHasAddress(false)
	s.progress = s.current()
	if !s.pinger.off {
		defer p.neighbors.countAnswers(p.config.Addr, s.pinger)()
	}
	// Under max_arp_rate the first round may wait long for its frames. Ping now, while the owner may still have the address.
	if !s.pinger.off && p.capped() {
		s.awaitPingsEnd(ctx, time.Now().Add(2*steadyAfter))
		s.pinger.unanswered = false // pings that end before the first probe must not count as a false alarm
	}
	for ctx.Err() == nil {
		if err := s.round(ctx); err != nil {
			return err
		}
		s.awaitLateAnswer(ctx)
		f := s.conclude()
		if !p.settle(s) {
			s.pause(ctx, f)
		}
		for p.settle(s) && ctx.Err() == nil {
			s.progress = s.current()
			select {
			case <-s.news:
			case <-ctx.Done():
			}
		}
	}
	return context.Cause(ctx)
}

// current returns the state of the evidence.
func (s *suspect) current() evidence.Progress {
	s.proof.mu.Lock()
	defer s.proof.mu.Unlock()
	return s.facts.Progress()
}

// report tells the judge of the latest frames of the station and of the witnesses, and reports whether that clears the
// station. The reader has told the judge of all claims before these frames.
func (s *suspect) report() (cleared bool) {
	p := s.proof
	if n := s.neighbor; n != nil {
		own, echoed, heard := n.lastReply(), later(n.lastSeen(), s.pinger.timed().measured), s.witnesses.lastHeard(s.host)
		trusted, needed := n.trustedFrom(), s.neededAnswers()
		if !s.reached(own.flushed) {
			own.flushed = time.Time{} // a source filter may have dropped the probe, so the answer only shows that the station lives
		}
		p.locked(func() {
			s.facts.Distrust(p.at(trusted))
			s.facts.Answered(p.at(own.flushed), p.at(own.at), needed)
			s.facts.Echoed(p.at(echoed))
			s.facts.Heard(p.at(heard))
		})
	}
	witness := s.witnesses.lastReply()
	p.locked(func() {
		s.facts.Witnessed(p.at(witness.flushed), p.at(witness.at))
		_, cleared = s.facts.Cleared()
	})
	return cleared
}

// reportAll waits until the frames that have arrived are read, and then calls report. It returns false if the reader is still
// behind: a claim may then wait unread.
func (s *suspect) reportAll(ctx context.Context) (read bool) {
	p, now := s.proof, time.Now()
	read, _ = p.receiver.awaitRead(ctx, now)
	s.report()
	if read {
		p.locked(func() { s.facts.Read(p.at(now)) })
	}
	return read
}

// neededAnswers returns how many rounds must show that the station has let go. A lossy link needs more.
func (s *suspect) neededAnswers() int {
	loss := s.proof.neighbors.losses.loss(s.target(), time.Now())
	if !s.pinger.off {
		loss = arpLoss(loss, s.pinger.hint(), s.rounds.lost+s.refutedBy(released), s.rounds.count)
	}
	return proofRounds(loss)
}

// refutedBy returns how many earlier rounds a finding shows to have been wrong. Each of them must have lost a frame.
func (s *suspect) refutedBy(f finding) (lost int) {
	p, unanswered := s.proof, s.overdueProbes()
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case f == released: // the station lives, so it should not have been silent
		return unanswered
	case f == owned && !p.switchMayHaveClaimed(): // it still has the address, so it should not have seemed to let go either
		return unanswered + s.progress.LetGo
	}
	return 0
}

// overdueProbes returns the number of probes in the station's current silence. If that has lasted for two round trips at most,
// the answers may only be late, and none counts.
func (s *suspect) overdueProbes() int {
	if s.rounds.silent() && time.Since(s.rounds.silentSince) > 2*max(s.proof.roundTrip, s.pinger.lag()) {
		return s.progress.Silent
	}
	return 0
}

// switchMayHaveClaimed reports whether the claim of the last round may be a switch's answer to a broadcast. p.mu is locked.
func (p *proof) switchMayHaveClaimed() bool {
	if p.judge.Distinct && !p.result.Answered { // with IPv6 a station's own answer looks different, and none has arrived
		return true
	}
	return time.Since(p.broadcastAt) < answerWindow+p.roundTrip
}

// conclude notes what the last round has shown.
func (s *suspect) conclude() finding {
	p, now := s.proof, s.current()
	f := findingOf(s.progress, now)
	lost := s.refutedBy(f)
	if f == owned && lost > 1 && s.neighbor != nil { // several probes in a row were lost, as behind a limit on the rate of ARP
		s.neighbor.distrust()
	}
	s.progress = now
	s.rounds.add(f, lost)
	if f != inconclusive {
		s.setHasAddress(f == owned)
	}
	unwitnessed := f == inconclusive && s.witnesses.exist() && !s.witnesses.answered(s.rounds.began)

	p.mu.Lock()
	defer p.mu.Unlock()
	p.noteRound(s, f)
	switch {
	case f == owned:
		s.wait = WaitsForRelease
	case unwitnessed:
		s.wait = WaitsForWitness
	case f != inconclusive:
		s.wait = WaitsForRounds
	}
	if p.reportWait() == WaitsForRelease || f == inconclusive {
		s.rounds.ticket = 0 // this proof cannot end soon, so let others use the budget first
	}
	return f
}

// setHasAddress records whether the station has the address.
func (s *suspect) setHasAddress(has bool) {
	switch {
	case has && !s.rounds.hasAddress:
		s.proof.owned.Add(1)
	case !has && s.rounds.hasAddress:
		s.proof.owned.Add(-1)
		if s.neighbor != nil {
			s.neighbor.released.Set(struct{}{})
		}
	}
	s.rounds.hasAddress = has
}
