package lease

import (
	"context"
	"errors"
)

// errRestarting is why a process that is about to be replaced takes no further lock.
var errRestarting = errors.New("its process restarts")

// ErrIdentityChanged means that the next process would take this one's session for another machine's, and wait for its end.
var ErrIdentityChanged = errors.New("the Consul agent has another node ID or address than when the session began")

// Rest prepares this process for being replaced by one that adopts its session: from now on it takes no lock, and begins
// no transfer. It returns once no takeover or handover is under way, or ctx ends, with the number of locks that it holds.
func (p *Process) Rest(ctx context.Context) (held int) {
	a := &p.contenders
	a.change(func(a *contenders) {
		a.restarting.Store(true)
		a.wakeAll()
	})
	for {
		_, changed := a.changes.Get()
		a.mu.Lock()
		held = a.held + len(a.adopted)
		allIdle := a.idle == held
		a.mu.Unlock()
		if allIdle {
			return held
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return held
		}
	}
}

// AnnounceRestart follows Rest. It returns nil once the member key shows that this process takes no further lock, so that the
// process may end without stopping the Process. finished becomes [Inheritance].Planned. The error is [ErrIdentityChanged], or the
// cause of ctx.
func (p *Process) AnnounceRestart(ctx context.Context, finished bool) error {
	p.contenders.change(func(a *contenders) { a.finished = finished })
	since := p.now()
	identity := p.currentIdentity(ctx)
	for {
		v, changed := p.latest.Get()
		if s, _ := p.session.Get(); s != nil && v.State != nil {
			entry, _, _ := p.contenders.member()
			m := v.Members[p.Node()]
			if m.Session == s.id && m.Restarts == finished && len(m.VIPs) == len(entry.VIPs) && p.Answers(ctx, since) {
				if m.Agent.Differs(identity) {
					return ErrIdentityChanged
				}
				return nil
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// setIdle records whether the lock is held and served, with nothing under way.
func (c *Contender) setIdle(idle bool) {
	if idle == c.idle {
		return
	}
	c.idle = idle
	a := &c.process.contenders
	a.mu.Lock()
	defer a.mu.Unlock()
	if idle {
		a.idle++
	} else {
		a.idle--
	}
	a.wakeRest()
}

// wakeRest tells Rest, if it runs, that the count of the holds has changed.
func (a *contenders) wakeRest() {
	if a.restarting.Load() {
		a.changes.Set(struct{}{})
	}
}
