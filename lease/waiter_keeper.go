package lease

import (
	"context"
	"time"

	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// resumeTime is the least time that a keeper gets to acquire its lock again after a severe outage.
const resumeTime = 10 * time.Second

var errKept = cause.Kept.Wrap(cause.Outage.Errorf("kept through an outage of Consul"))

// resumes reports whether the lock l is free while this process serves its address. It then acquires the lock regardless of
// ranking, pins and drains. Any other host would interrupt the traffic, and this one can hand the address over afterwards.
func (w *waiter) resumes(l kv.Lock, terms *Terms) bool {
	return l.Session == "" && terms.ineligible() == nil && (terms.Serving || l.AllowsKeeping(w.process.Node(), terms.Keeping))
}

// resume acquires the lock of a kept address.
func (w *waiter) resume(ctx context.Context, v observed, s *session, l kv.Lock, terms *Terms) (*maintainer, time.Duration) {
	previous := w.assumedRecord(v.State, l)
	if terms.Keeping != "" && previous.Keep == terms.Keeping {
		previous.At = wallClock()
		previous.Explain(errKept)
	}
	return w.tryAcquire(ctx, s, l, w.newHold(v, s, previous, terms))
}

// leftToKeeper returns until when a free lock is left to its previous owner, which may have kept the address through an
// outage. We wait only if the outage was severe for this process too; otherwise the owner has probably failed by itself. The
// wait is capped, so that occasional failed requests cannot prolong it for ever.
func (w *waiter) leftToKeeper(s *session, r kv.Record) time.Duration {
	ends := w.process.contact.getOutage().severeEnds
	switch {
	case r.State != kv.RecordHeld || r.Keep == "" || r.At != nil || r.Node == w.process.Node() || ends <= w.free.from:
		return 0
	case w.free.keeperGone != 0:
		return w.free.keeperGone
	}
	return min(max(ends, w.free.from+resumeTime), max(w.free.from, s.created)+outageGrace)
}

// leftToStandIn returns until when a free lock is left to the node that has taken its address over without Consul.
func (w *waiter) leftToStandIn(s *session, terms *Terms) time.Duration {
	if terms.ServedBy == "" {
		return 0
	}
	w.waitReason.Store(terms.ServedBy + " serves the address without the lock, and is about to acquire it")
	return max(w.free.from, s.created) + outageGrace
}

// awaitKeeper asks whether the owner to which a free lock is left still serves the address. It returns when to ask
// again, or 0 if the wait is over. Members that are further back in line ask less often.
func (w *waiter) awaitKeeper(ctx context.Context, v *kv.State, s *session, r kv.Record, terms *Terms) time.Duration {
	now, until := w.process.now(), w.leftToKeeper(s, r)
	if now >= until {
		return 0
	}
	interval := time.Duration(v.Position(w.lock.Name, w.process.Node())+1) * w.perPosition(positionDelay)
	if terms.Remote { // from another subnet, a keeper's silence proves nothing
		return until - now
	}
	if w.free.keeperAsked == 0 || now >= w.free.keeperAsked+interval {
		ctx, cancel := context.WithTimeout(ctx, until-now)
		defer cancel()
		if hostDead := terms.Dead != "" && terms.Dead == r.Session; hostDead || !w.lock.Delegate.OwnerServes(ctx, r) {
			w.free.keeperGone = w.process.now()
			return 0
		}
		if w.free.keeperAsked == 0 {
			w.waitReason.Store(r.Node + " has kept the address through an outage of Consul, and may acquire the lock again")
		}
		w.free.keeperAsked = w.process.now()
	}
	return max(min(w.free.keeperAsked+interval, until)-w.process.now(), 0)
}
