package lease

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/state"
)

// aftermath is how long an outage counts after the last request without an answer. Retries pause for up to 5 s, so
// a keeper has at least 10 s after Consul's return to create a session and acquire its lock.
const aftermath = 15 * time.Second

// resumeTime is how long a keeper has for that if its lock becomes free in the aftermath.
const resumeTime = 10 * time.Second

// outage tracks whether Consul has failed to answer lately. It is safe for concurrent use.
type outage struct {
	until   atomic.Int64 // a time.Duration on the Keeper's clock
	failing atomic.Bool  // the latest request had no answer
}

// note records the result of a request at the time now.
func (o *outage) note(err error, now time.Duration) {
	failed := unanswered(err)
	if o.failing.Store(failed); failed {
		o.until.Store(int64(now + aftermath))
	}
}

// ends returns when the last outage stops counting, or 0 if there was none.
func (o *outage) ends() time.Duration { return time.Duration(o.until.Load()) }

// unanswered reports whether err leaves open what Consul would have said. A denied permission is an answer.
func unanswered(err error) bool {
	if err == nil || errors.Is(err, consul.ErrNoSession) || errors.Is(err, context.Canceled) {
		return false
	}
	status := consul.HTTPStatus(err)
	return status == 0 || status == http.StatusTooManyRequests || status >= http.StatusInternalServerError
}

// Outage reports whether Consul does not answer this process at present.
func (h *Held) Outage() bool { return h.keeper.outage.failing.Load() }

// recentOutage also holds if Consul has only just returned. What it then says of the session is the outage's doing.
func (h *Held) recentOutage() bool { return h.keeper.now() < h.keeper.outage.ends() }

// Keeps returns [state.Record].Keep of this hold as Consul has committed it. Unless it is empty, the next owner
// knows that this process may serve beyond the hold.
func (h *Held) Keeps() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.keeps
}

// committed notes that h.record is in the key.
func (h *Held) committed() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.keeps != h.record.Keep {
		h.keeps, h.keepsSince = h.record.Keep, h.written
	}
}

// ShowsKeeps reports whether s is new enough to show the record of [Held.Keeps]. An outage may begin before the watch
// has shown it.
func (h *Held) ShowsKeeps(s *state.State) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return s != nil && h.keepsSince.shownBy(s)
}

// keepNonce returns the value of Keep in a record that has had the value current.
func (l *Lock) keepNonce(current string) string {
	switch {
	case !l.Keep:
		return ""
	case current == "":
		return newNonce()
	}
	return current
}

// resumes reports whether the free lock l is one whose address this process has kept. It then comes before the
// ranking and the operators' keys: it is the only host that needs no gap, and can hand the address over afterwards.
func (w *waiting) resumes(l state.Lock, lock *Lock) bool {
	return l.Session == "" && lock.ineligible() == nil && l.AllowsKeeping(w.keeper.Node(), lock.Keeping)
}

// resume acquires the lock of a kept address.
func (w *waiting) resume(ctx context.Context, v observed, s *session, l state.Lock, lock *Lock) (*Held, time.Duration) {
	previous := w.orphaned(v.State, l)
	if previous.Keep == lock.Keeping {
		previous.At, previous.Reason = wallClock(), "kept through an outage of Consul"
	}
	return w.take(ctx, s, l, w.held(v, s, previous, lock))
}

// leftToKeeper returns until when a free lock is left to its previous owner, which may have kept the address through
// an outage that this process has seen too. Requests that fail later prolong that only by ending the session s.
func (w *waiting) leftToKeeper(s *session, r state.Record) time.Duration {
	ends := w.keeper.outage.ends()
	switch {
	case r.State != state.RecordHeld || r.Keep == "" || r.At != nil || r.Node == w.keeper.Node() || ends <= w.from:
		return 0
	case w.keeperGone != 0:
		return w.keeperGone
	}
	return min(max(ends, w.from+resumeTime), max(w.from, s.created)+aftermath)
}

// awaitKeeper asks whether the owner to which a free lock is left still serves the address. It returns when to ask
// again, or 0 if the wait is over. Members that are further back in line ask less often.
func (w *waiting) awaitKeeper(ctx context.Context, v *state.State, s *session, r state.Record, lock *Lock) time.Duration {
	now, until := w.keeper.now(), w.leftToKeeper(s, r)
	if now >= until {
		return 0
	}
	interval := time.Duration(v.Position(w.name, w.keeper.Node())+1) * w.perPosition(positionDelay)
	if w.keeperAsked == 0 || now >= w.keeperAsked+interval {
		ctx, cancel := context.WithTimeout(ctx, until-now)
		defer cancel()
		if hostDead := lock.Dead != "" && lock.Dead == r.Session; hostDead || (lock.OwnerServes != nil && !lock.OwnerServes(ctx, r)) {
			w.keeperGone = w.keeper.now()
			return 0
		}
		if w.keeperAsked == 0 {
			w.waitReason.Store(r.Node + " has kept the address through an outage of Consul, and may acquire the lock again")
		}
		w.keeperAsked = w.keeper.now()
	}
	return max(min(w.keeperAsked+interval, until)-w.keeper.now(), 0)
}
