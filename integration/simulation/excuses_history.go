package simulation

import (
	"cmp"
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

const (
	// blamesOutageFor is how long after an outage the death of an agent may be put down to it.
	blamesOutageFor = 30 * time.Second
	// journalDelay is how long after a bind the new owner has written its entry.
	journalDelay = 300 * time.Millisecond
)

func (f falsehood) namesProver() bool {
	last, lock := f.track.last(), f.ledger.custodyOf(f.lockOf(f.track.addr))
	unwritten := len(last.bound) == 0 || f.lately(last.since, journalDelay)
	return f.about == falseOwner && unwritten && lock.holder == f.event.To && lock.since <= f.at+batchSpan
}

func (f falsehood) blames(c cause.Cause) bool { return f.about == falseCause && f.event.Cause == c }

func (f falsehood) diedAfterOutage() bool {
	died := f.seen.fault.began
	return f.blames(cause.Outage) && fitsFault(cause.DeadProcess, f.seen.fault.kind) &&
		f.outages.lacked(f.named(cmp.Or(f.seen.from, f.event.From)), died-blamesOutageFor, died)
}

func (f falsehood) booted() bool { return f.blames(cause.DeadProcess) && f.seen.fault.kind == "crash" }

func (f falsehood) ranked() bool {
	v := f.vipOf(f.track.addr)
	return f.blames(cause.Ranking) && (v.PreemptDelay > 0 || v.Group != "")
}

func (f falsehood) hiddenBySwitch() bool {
	return f.about == shortDown && f.net.segment.suppression == answersProbes
}

func (f falsehood) afterRefusal() bool {
	return f.blames(cause.Outage) && f.seen.fault.kind == "session destroyed" && f.nuisances.has(refusals)
}

// learnedLate allows for an answer of the watch that was under way at the release, and for the next one.
func (f falsehood) learnedLate() bool {
	return f.about == shortDown && f.nuisances.has(lateWatch) && f.seen.down-f.event.Down.Duration() <= 2*watchDelay+100*ms
}
