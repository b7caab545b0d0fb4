package lease

import (
	"context"
	"time"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// strangerAskers is how many members ask a stranger during a back-off. The second one covers for a first one that is dead.
const strangerAskers = 2

// followStranger ends the back-off from the free lock l when its stranger has fallen silent. That proves nothing: it only lets
// the takeover begin. It returns when to call it again, if nothing changes.
func (w *waiter) followStranger(ctx context.Context, v *kv.State, l kv.Lock, terms *Terms) time.Duration {
	now, backoff := w.process.now(), w.backoff(v, l)
	if backoff == 0 || now >= w.free.from+backoff || !w.lock.AsksStrangers || terms.Remote {
		return idleRecheck
	}
	w.earlyTries.meet(l.Record.Contested)
	switch q := w.free.question; {
	case now < w.earlyTries.notBefore:
		return w.earlyTries.notBefore - now
	case q == nil && v.Position(w.lock.Name, w.process.Node()) < strangerAskers:
		w.free.question = w.askStranger(ctx, l.Record.Contested.MAC)
	case q != nil && q.ended() && ctx.Err() == nil && w.earlyTries.take(q.answered, now):
		w.free.strangerGone, w.free.from = true, now
	}
	return idleRecheck
}

// strangerQuestion is one call of [Delegate.AwaitStranger].
type strangerQuestion struct {
	cancel   context.CancelFunc
	done     chan struct{}
	answered bool // set before done closes
}

// askStranger starts a goroutine that wakes the waiter when the stranger is silent. [waiter.forgetFree] joins it.
func (w *waiter) askStranger(ctx context.Context, mac string) *strangerQuestion {
	ctx, cancel := context.WithCancel(ctx)
	q := &strangerQuestion{cancel: cancel, done: make(chan struct{})}
	go func() {
		q.answered = w.lock.Delegate.AwaitStranger(ctx, mac)
		close(q.done)
		w.news.Set()
	}()
	return q
}

func (q *strangerQuestion) ended() bool {
	select {
	case <-q.done:
		return true
	default:
		return false
	}
}

func (q *strangerQuestion) stop() {
	q.cancel()
	<-q.done
}

// A stranger's first freeTries silences each end a back-off, because a virtual MAC is silent whenever it moves to the next host.
// After that the pause between two tries begins at firstTryPause, and grows fourfold.
const (
	freeTries     = 4
	firstTryPause = time.Minute
)

// earlyTries limits how often the silence of one stranger ends a back-off. Some machines claim an address but answer rarely or
// never, and each try costs writes and log lines.
type earlyTries struct {
	mac       string
	since     time.Time // see [kv.Contested]
	count     int
	notBefore time.Duration // on the Process's clock
}

// meet starts anew if c is another conflict.
func (e *earlyTries) meet(c *kv.Contested) {
	if e.mac != c.MAC || !e.since.Equal(c.Since) {
		*e = earlyTries{mac: c.MAC, since: c.Since}
	}
}

// take reports whether a silence is worth a try, and counts that try. A stranger that has not answered at all gets only the
// first one: it may have left before this process began to ask.
func (e *earlyTries) take(answered bool, now time.Duration) bool {
	if !answered && e.count > 0 {
		return false
	}
	e.count++
	if e.count >= freeTries {
		e.notBefore = now + firstTryPause<<(2*(e.count-freeTries))
	}
	return true
}
