package simulation

import (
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

// learnedLate allows for an answer of the watch that was under way at the release, and for the next one.
func (f falsehood) learnedLate() bool {
	return f.about == shortDown && f.nuisances.has(lateWatch) && f.seen.down-f.event.Down.Duration() <= 2*watchDelay+100*ms
}
