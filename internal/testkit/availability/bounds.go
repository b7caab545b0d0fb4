// Package availability says for how long an address may be down, and judges what a client saw by that. The
// simulation uses it, and docs/internals/bounds.md shows its table. It does no I/O and reads no clock.
package availability

import "time"

// A Cause is a reason for an address to be down or to move.
type Cause int

// The causes.
const (
	Harmless    Cause = iota // nothing may move
	Handover                 // a stop, a drain, a request of an operator, a reload or a preemption
	TakeBack                 // a handover to a host that has just died
	FailedCheck              // the owner's service fails
	LockLost                 // the lock or the session is removed, or a stranger claims the address once
	DeadProcess              // the owner's process is killed or frozen
	DeadHost                 // the owner's host dies
	DeadLink                 // the owner's link leads nowhere, but it reaches Consul
	NoConsul                 // the owner does not reach Consul
	Return                   // the address can be served again, after a time in which it could not
)

// Times that no setting changes.
const (
	ranking     = 100 * time.Millisecond  // the wait for each better placed member
	proof       = 500 * time.Millisecond  // a commit, and a proof of release with some inconclusive rounds
	silence     = 300 * time.Millisecond  // what a proof by silence takes longer
	leastPause  = 250 * time.Millisecond  // the pause of an owner that every silence outlasts
	silentPause = time.Second             // of a proof after ten rounds for a silent host
	ready       = 650 * time.Millisecond  // the waits for the two frames of a handover
	kernel      = 1100 * time.Millisecond // how late a kernel removes an address whose lifetime has ended
	quiet       = 2 * time.Second         // how much longer a lifetime may be just after a bind
	serf        = 10 * time.Second        // until Consul notices a dead host
	deadEnd     = 15 * time.Second        // until an owner gives up a link that leads nowhere
	retry       = 5 * time.Second         // the longest pause between two requests to Consul
	query       = 4400 * time.Millisecond // the longest blocking query
	start       = 2 * time.Second         // a new process creates a session and waits for other members
	standIn     = 3 * time.Second         // without Consul: a transfer that fails or the next poll, and a bid
	unknownTTL  = 30 * time.Second        // what strict assumes of an unknown owner
	cappedCheck = 4 * time.Second         // the last misses of a host check under the cap
	cappedRound = 1050 * time.Millisecond // the time in which a host may send its share
	slot        = 1400 * time.Millisecond // of each host in a rotation
)

// AfterBind is for how long [Settings].JustBound holds.
const AfterBind = 4 * time.Second

// Settings are the options and circumstances on which the bounds of an address depend.
type Settings struct {
	SessionTTL, CheckTTL, DeadMan time.Duration
	// HostCheck is interval x misses. It is 0 if the check is off or gives no verdict, as without a witness.
	HostCheck time.Duration
	// Pause is interval x misses as configured. A proof waits that long for a silent owner.
	Pause time.Duration
	// Check is how long the required checks take to notice a failure, and Hook how long pre_release may take.
	Check, Hook time.Duration
	Strict      bool
	Members     int

	// MaxARPRate is the cap, or 0. Under it Proofs proofs may have to wait for each other: one for each address and
	// previous owner. They take longer if there is no witness.
	MaxARPRate, Proofs int
	NoWitness          bool
	// Announced is how many first announcements a client may have to wait for under the cap: four fit into a round.
	Announced int

	// Answering means that only a known host that still answers may have the address, so that a proof needs no silence.
	Answering bool
	// JustBound means that the owner has just bound this address or another one, and so gives them longer lifetimes.
	JustBound bool
	// Failover means that Consul is down, and on_outage = "failover" is to move the address.
	Failover bool
	// Proxied means that a switch answers the signals of that mode for a dead host, so that a proof follows the host check.
	Proxied bool
	// Contested means that a stranger had the address in the last ten minutes, so that every new owner probes.
	Contested bool
	// Lossy means that frames get lost all the time.
	Lossy bool
	// Consul is how late Consul's answers may be, also by a request that must be repeated.
	Consul time.Duration
	Slow   Slowness
}

// Slowness is what a busy network and busy processors add. It is zero where all is idle.
type Slowness struct {
	// RoundTrip is the longest between two stations, and Late how long a process may wait for a processor each time.
	RoundTrip, Late time.Duration
}

// Exchange returns how much later a process has the answer to a request.
func (s Slowness) Exchange() time.Duration { return s.RoundTrip + 2*s.Late }

// Proof returns what a proof or a host check takes longer. It waits for a witness, and twice for the owner. Its rounds
// overlap on the wire, but each one waits for the processor.
func (s Slowness) Proof() time.Duration { return 3*s.RoundTrip + proofRounds*s.Late }

// Hearing returns how much longer a link takes to ask its witnesses in vain, some times and in both families.
func (s Slowness) Hearing(times int) time.Duration {
	const windows = 22 // of a process that is late in each
	return time.Duration(2*times) * (s.RoundTrip + windows*s.Late)
}

// proofRounds is how many rounds a proof has without a witness.
const proofRounds = 18

// Bound returns the longest time from a cause until a client gets answers again.
func (s Settings) Bound(c Cause) time.Duration {
	s.Answering = s.Answering && c.leavesHostAnswering() && !s.Contested && !s.Failover
	return table[c].bound(s)
}

// leavesHostAnswering reports whether the last owner's host is still on the segment after a cause.
func (c Cause) leavesHostAnswering() bool {
	return c != TakeBack && c != DeadHost && c != DeadLink && c != Return
}

// Ceiling returns the most that bounds add up to, from the latest cause on: by then every session has ended.
func (s Settings) Ceiling() time.Duration { return s.Bound(NoConsul) + s.Bound(Return) }

// End returns the cause that the end of a fault is. A planned change is undone by another one.
func (c Cause) End() Cause {
	if c == Harmless || c == Handover || c == FailedCheck {
		return c
	}
	return Return
}

func (c Cause) String() string { return table[c].cause }

// table has the bounds. There is no term for on_outage = "keep": after a single fault, it must not make an address wait longer.
// The wait for one earlier keeper that is still dead must fit into the same bounds.
var table = [...]struct {
	cause, formula string
	bound          func(Settings) time.Duration
}{
	Harmless: {"no cause", "0", func(Settings) time.Duration { return 0 }},
	Handover: {"a stop, drain, move or reload", "the `pre_release` hooks + 1.15 s", Settings.handover},
	TakeBack: {"a handover to a host that has just died", "a handover + a takeover",
		func(s Settings) time.Duration { return s.handover() + s.takeover() }},
	FailedCheck: {"a failed check", "`fall` x max(`interval`, `timeout`) + `timeout` + a handover",
		func(s Settings) time.Duration { return s.Check + s.handover() }},
	LockLost: {"a removed lock or session, or one foreign claim", "a takeover", // the owner must see it first
		func(s Settings) time.Duration { return 2*s.Consul + s.takeover() }},
	DeadProcess: {"a killed or frozen process", "the longer of `check_ttl` and `dead_man` + 1.1 s, + a takeover",
		func(s Settings) time.Duration { return max(s.sessionEnd(), s.Lifetime()+kernel) + s.takeover() }},
	DeadHost: {"a dead host", "`interval` x `misses` + 1 s; without a host check 10 s + a takeover",
		func(s Settings) time.Duration { return s.hostCheckOr(serf) }},
	DeadLink: {"a link that leads nowhere", "as a dead host; without a host check 15 s + a takeover",
		func(s Settings) time.Duration { return s.hostCheckOr(deadEnd + s.Slow.Hearing(12)) }},
	NoConsul: {"an owner without Consul", "2 x `session_ttl` + a takeover",
		func(s Settings) time.Duration { return 2*s.SessionTTL + s.takeover() }},
	Return: {"the return of Consul, or of the only host that may serve", "7 s + a takeover",
		func(s Settings) time.Duration { return retry + start + s.takeover() }},
}

// handover is the bound of a planned move. Sometimes a takeover follows.
func (s Settings) handover() time.Duration {
	d := s.Hook + ready + proof + s.Slow.Proof() + 2*s.Consul + s.cappedAnnouncements()
	if s.Lossy || s.Failover || s.Contested {
		d += s.takeover()
	}
	return d
}

// takeover is the time from a free lock to a bound address.
func (s Settings) takeover() time.Duration {
	d := time.Duration(s.Members)*ranking + proof + s.Slow.Proof() + 2*s.Consul + s.cappedProofs()
	if !s.Answering {
		d += silence + s.LongerPause()
	}
	if s.Lossy {
		d += silentPause
	}
	if s.Failover {
		d += standIn + s.Slow.Proof()
	}
	if s.Strict {
		d += max(s.SessionTTL, unknownTTL)
	}
	return d
}

// LongerPause returns what a slow host check adds to a proof by silence.
func (s Settings) LongerPause() time.Duration { return max(0, s.Pause-leastPause) }

// cappedProofs is what max_arp_rate adds to a takeover.
func (s Settings) cappedProofs() time.Duration {
	if s.MaxARPRate == 0 {
		return 0
	}
	rounds := 11
	if s.NoWitness {
		rounds = proofRounds
	}
	if s.Lossy {
		rounds *= 3
	}
	return time.Duration(s.Proofs*rounds) * s.round()
}

// cappedAnnouncements is what max_arp_rate adds to a move that needs no proof.
func (s Settings) cappedAnnouncements() time.Duration {
	if s.MaxARPRate == 0 {
		return 0
	}
	return time.Duration((s.Announced+3)/4) * s.round()
}

// round is how often a host may send its share of the cap.
func (s Settings) round() time.Duration {
	if s.Rotates() {
		return time.Duration(s.Members) * slot
	}
	return cappedRound
}

// Rotates reports whether the cap leaves a member fewer than five frames a second.
func (s Settings) Rotates() bool { return s.MaxARPRate > 0 && 5*s.Members > s.MaxARPRate }

// Lifetime returns the longest lifetime that the address may have in its owner's kernel.
func (s Settings) Lifetime() time.Duration {
	if s.JustBound {
		return s.DeadMan + quiet
	}
	return s.DeadMan
}

// sessionEnd is the time until Consul ends the session of a dead process.
func (s Settings) sessionEnd() time.Duration {
	if s.CheckTTL == 0 {
		return 2 * s.SessionTTL
	}
	return s.CheckTTL
}

// hostCheckOr is the time until the host check has moved an address, or else a takeover that begins after other.
func (s Settings) hostCheckOr(other time.Duration) time.Duration {
	other += s.takeover()
	if s.HostCheck == 0 || s.Strict || s.Rotates() {
		return other
	}
	d := s.HostCheck + 2*(proof+s.Slow.Proof()) + 2*s.Consul
	if s.Proxied {
		d += s.LongerPause()
	}
	if s.Lossy { // an interval in which the witness is not heard is inconclusive
		d += s.HostCheck
	}
	if s.Lossy && s.Failover { // the proof of a bid may pause, and begins only after the turns of better placed members
		d += silentPause
	}
	if s.MaxARPRate > 0 {
		d += cappedCheck + s.cappedAnnouncements()
	}
	return min(d, other)
}

// WithoutConsul returns for how long an owner serves at least after Consul has stopped answering: the last renewal
// may be an interval old, the hold deadline has a margin, and a lifetime is whole seconds. The last answer of the watch
// may be as old as a blocking query lasts.
func (s Settings) WithoutConsul() time.Duration {
	return s.SessionTTL - max(min(s.SessionTTL/6, retry)+2*time.Second, query) - 2*(s.Consul+s.Slow.Late)
}

// CheckTime returns [Settings].Check. A run that hangs for longer than the interval delays the next one.
func CheckTime(fall int, interval, timeout time.Duration) time.Duration {
	return time.Duration(fall)*max(interval, timeout) + timeout
}
