package agent

import (
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/status"
	"github.com/consul-vip/consul-vip/internal/printable"
)

// phases are the times of a takeover, for its line in the log. The goroutine of the
// address sets them all but the last, which the announcing goroutine sets.
type phases struct {
	detect time.Duration // since the dead host was heard last; 0: the lock was free
	commit time.Duration // the write that acquired the lock; 0: it was transferred
	prove  time.Duration
	bind   time.Duration
	last   time.Time // the end of the latest phase

	once sync.Once
}

func newPhases(t *tenure) *phases {
	p := &phases{commit: t.commit, last: time.Now()}
	if t.victim != nil && t.victim.sure {
		p.detect = t.victim.dead.Found.Sub(t.victim.dead.Since)
	}
	return p
}

// proved ends the phase in which the previous owners are awaited.
func (p *phases) proved() { p.prove += p.lap() }

// bound ends the phase in which the address is bound.
func (p *phases) bound() { p.bind = p.lap() }

// untilBound is how long everything took until the address was bound.
func (p *phases) untilBound() time.Duration { return p.detect + p.commit + p.prove + p.bind }

// announced ends the last phase, and tells all, with the first announcement.
func (p *phases) announced(log hclog.Logger, m *status.Metrics) {
	p.once.Do(func() {
		announce := p.lap()
		log.Info("taken over", "detect", printable.Duration(p.detect), "commit", printable.Duration(p.commit),
			"prove", printable.Duration(p.prove), "bind", printable.Duration(p.bind), "announce", printable.Duration(announce))
		if p.detect > 0 {
			m.TookOver(status.Detect, p.detect)
		}
		if p.commit > 0 {
			m.TookOver(status.Acquire, p.commit)
		}
		m.TookOver(status.Prove, p.prove)
		m.TookOver(status.Bind, p.bind)
		m.TookOver(status.Announce, announce)
	})
}

func (p *phases) lap() time.Duration {
	now := time.Now()
	took := now.Sub(p.last)
	p.last = now
	return took
}
