package simulation

import (
	"slices"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/internal/report/history"
)

// A falsehood is something false that the history says about an address.
type falsehood struct {
	*cluster
	about aspect
	truth string
	track *track
	event history.Event
	at    time.Duration
	seen  sighting
}

// An aspect is what is false.
type aspect int

const (
	falseOwner aspect = iota
	falseCause
	falseFrom
	shortDown
	longDown
)

func (f falsehood) blames(c cause.Cause) bool { return f.about == falseCause && f.event.Cause == c }

func (f falsehood) booted() bool { return f.blames(cause.DeadProcess) && f.seen.fault.kind == "crash" }

func (f falsehood) ranked() bool {
	v := f.vipOf(f.track.addr)
	return f.blames(cause.Ranking) && (v.PreemptDelay > 0 || v.Group != "")
}

func (f falsehood) hiddenBySwitch() bool {
	return f.about == shortDown && f.net.segment.suppression == answersProbes
}

func (f falsehood) judgedFromAfar() bool {
	return f.blames(cause.DeadHost) && slices.Contains(f.elsewhere, f.named(f.event.To))
}

// countsFromLapse reports whether DOWN lacks no more than the time that Consul takes to end a dead host's session.
func (f falsehood) countsFromLapse() bool {
	return f.about == shortDown && f.event.From == "" && f.seen.fault.kind == "crash" &&
		f.seen.down-f.event.Down.Duration() <= 2*f.base.Consul.SessionTTL
}

// learnedLate allows for an answer of the watch that was under way at the release, and for the next one.
func (f falsehood) learnedLate() bool {
	return f.about == shortDown && f.nuisances.has(lateWatch) && f.seen.down-f.event.Down.Duration() <= 2*watchDelay+100*ms
}

// namesOnlyHolder reports whether the event claims no more than who got the lock, and is right about that.
// That happens if the new owner's entry is lost. The owner may have bound the address later than the event says, or never.
func (f falsehood) namesOnlyHolder() bool {
	return f.about == falseOwner && strings.HasSuffix(f.event.Detail, history.Unconfirmed) &&
		f.ledger.held(f.lockOf(f.track.addr), f.event.To, f.at-batchSpan)
}

// cannotKnowCause reports whether the event says that its cause is unknown, and Consul has indeed failed shortly before.
// No member knows the cause if an agent dies within 30 s after an outage, or loses its session within 15 s after a failed request.
func (f falsehood) cannotKnowCause() bool {
	const shortly = 40 * sec // 30 s after the first request that succeeds again
	lacked := func(h *host) bool { return f.outages.lacked(h, f.at-shortly, f.at) }
	return f.blames(cause.Unknown) && (f.nuisances.has(refusals) || slices.ContainsFunc(f.hosts, lacked))
}

// lostLastWitness reports whether the event rightly says that an owner heard nobody, because the only other host had died.
func (f falsehood) lostLastWitness() (lost bool) {
	f.locked(func() { lost = len(f.hosts) == 2 && !f.net.hasGateway() })
	return lost && f.blames(cause.LostLink) && f.seen.fault.kind == "crash"
}
