package lease

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/lease/state"
)

const (
	// lossTimeout limits the request that finds out whether the session was lost with the lock.
	lossTimeout = time.Second
	// holdOffTime is how long a lock is left to others after a requested release without a successor: enough for a
	// `consul lock` that waits, or is about to be started.
	holdOffTime = 10 * time.Second
)

// errReturned is the reason of a hold whose function returned without one.
var errReturned = cause.Failure.Errorf("nothing serves the lock any more")

// serve runs fn while the lock is held, and run beside it.
func (t *tenure) serve(ctx context.Context, fn func(context.Context, *Held) Left) Left {
	h := t.h
	h.run, h.cancel = context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(h.session.ctx, func() { h.finish(t.sessionLost()) })
	defer stop()
	if t.records.committed {
		t.publishKeep()
	}
	var beside sync.WaitGroup
	beside.Go(func() { t.run(ctx) })

	left := fn(h.run, h)
	h.finish(End{Kind: SteppedDown, Reason: cmp.Or(left.Reason, errReturned)})
	beside.Wait()
	return left
}

func (t *tenure) sessionLost() End {
	return End{Kind: SessionLost, Reason: context.Cause(t.h.session.ctx), Outage: t.h.process.recentOutage()}
}

// conclude transfers or releases the lock after fn has returned, as far as that is still to be done.
func (t *tenure) conclude(ctx context.Context, left Left) End {
	h, end := t.h, t.h.Ended()
	v, _ := h.process.latest.Get()
	switch end.Kind {
	case SessionLost:
	case Transferred:
		if end.deferred != nil { // committed also during a stop
			to := state.Candidate{Node: end.Handover.Node, Session: end.Handover.Session}
			if !left.clean() || !t.transferUnbound(context.WithoutCancel(ctx), to, end.deferred) {
				t.release(ctx, end.deferred, left)
			}
		} else if left.SuccessorSilent && left.clean() && end.Handover != nil {
			t.key.takeBack(ctx, v.State, *end.Handover, t.records.takenBack(v.State, *end.Handover, ctx.Err() != nil))
		}
	case Taken:
		h.process.setBack(end.Reason)
	case LockLost:
		return t.afterLoss(ctx, end, left)
	case Released:
		t.release(ctx, end.Reason, left)
		if errors.Is(end.Reason, state.ErrRequested) {
			h.contender.holdOff(h.process.now() + holdOffTime)
		}
	case SteppedDown:
		if to, ok := t.successor(v); !left.clean() || !ok || ctx.Err() != nil || !t.transferUnbound(ctx, to, end.Reason) {
			t.release(ctx, end.Reason, left)
		}
	case Stopped:
		t.release(ctx, end.Reason, left)
	}
	return end
}

// afterLoss asks Consul whether the session was lost with the lock. If not, the key may still have our session, because
// it was overwritten or could not be seen, so it is released.
func (t *tenure) afterLoss(ctx context.Context, lost End, left Left) End {
	once, cancel := context.WithTimeout(context.WithoutCancel(ctx), lossTimeout)
	defer cancel()
	_ = t.h.process.renewOnce(once, t.h.session) // the session's context has the result
	if t.h.session.ctx.Err() != nil {
		return t.sessionLost()
	}
	t.release(ctx, lost.Reason, left)
	return lost
}

func (t *tenure) release(ctx context.Context, reason error, left Left) {
	t.key.release(ctx, t.records.final(reason, left), reason)
}

// transferUnbound transfers the lock after this process has stopped serving, and reports whether that has worked. The
// record tells the successor that it need not wait for a frame.
func (t *tenure) transferUnbound(ctx context.Context, to state.Candidate, reason error) bool {
	index, err := t.key.transfer(ctx, t.records.afterUnbind(to, reason), t.key.written)
	if err != nil {
		t.key.log.Warn("could not transfer the lock", "to", to.Node, "error", err)
		return false
	}
	t.key.written.index = index
	t.key.log.Info("lock transferred", "to", to.Node, "reason", reason)
	return true
}
