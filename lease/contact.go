package lease

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/internal/lib/latest"
	"github.com/consul-vip/consul-vip/lease/consul"
)

// outageGrace is how long an outage counts after the last request without an answer. Retries pause for up to 5 s, so
// a keeper has at least 10 s after Consul's return to create a session and acquire its lock.
const outageGrace = 15 * time.Second

// Contact is what a Process knows of Consul and of its own session, at one moment.
type Contact struct {
	Node    string        // the name of this consul-vip agent; empty until the local Consul agent has answered
	Session string        // the session's ID, or empty if there is no session
	Left    time.Duration // the time until the hold deadline, or 0 if it has passed or there is no session

	Answered     time.Time // when Consul last answered, or zero if it never has
	FailingSince time.Time // when the queries for the keys began to fail, or zero if the latest succeeded
	Err          error     // the error of the latest query for the keys, or nil
	LastOutage   Period    // the latest series of unanswered queries that has ended, or zero
	// Refused is why the attempts to create a session fail. It is nil if there is a session, and during the first attempts.
	Refused error
}

// Period is a span of time.
type Period struct{ From, Until time.Time }

// contact tracks whether Consul answers. Its durations are times on the Process's clock. It is safe for concurrent use.
type contact struct {
	agent   gaps                // pauses between the answers of the local Consul agent
	leader  watermark           // when the latest request that Consul's leader answered was sent
	failing latest.Latest[bool] // the latest request had no answer; set with mu locked

	mu          sync.Mutex // guards all following fields
	known       Contact    // all but the fields about the session, which Process.Contact adds
	silentSince time.Time  // since when queries have had no answer, or zero if the latest had one
	outage      outage
}

// outage is what the latest requests say about an outage of Consul.
type outage struct {
	ends        time.Duration // outageGrace after the last unanswered request, or 0 if there was none
	severeEnds  time.Duration // outageGrace after an outage was last severe: see noteSevere
	watchFailed time.Duration // when a query of the watch last failed, for any reason
}

// noteQuery records the result of one query of the watch, which follows the keys in Consul. Only these queries set the times and
// the error that [Contact] reports.
func (c *contact) noteQuery(err error, now time.Duration) {
	c.noteRequest(err, now)
	c.mu.Lock()
	defer c.mu.Unlock()
	switch silent := !c.silentSince.IsZero(); {
	case unanswered(err) && !silent:
		c.silentSince = time.Now()
	case !unanswered(err) && silent:
		c.known.LastOutage, c.silentSince = Period{c.silentSince, time.Now()}, time.Time{}
	}
	c.known.Err = err
	if err == nil {
		c.known.Answered = time.Now()
		c.known.FailingSince = time.Time{}
		return
	}
	c.known.FailingSince = cmp.Or(c.known.FailingSince, time.Now())
	c.outage.watchFailed = now
}

// noteWrite records the result of a transaction that was sent at the time sent or later. A committed write also shows that
// Consul has a leader.
func (c *contact) noteWrite(ctx context.Context, err error, sent, now time.Duration) {
	if errors.Is(err, consul.ErrUnsent) || (err != nil && errors.Is(ctx.Err(), context.Canceled)) {
		return // an unsent or canceled write does not show whether Consul answers
	}
	c.noteRequest(err, now)
	if err == nil {
		c.leader.advance(sent)
	}
}

// noteAgent records the result of a request that tests the local Consul agent: a refresh of this process's TTL check, or a query
// of the watch if there is no TTL check. A missing answer makes the outage severe at once, because a hanging Consul agent can end
// the session before any other request times out.
func (c *contact) noteAgent(err error, now time.Duration) {
	c.noteRequest(err, now)
	if unanswered(err) {
		c.noteSevere(now)
	}
}

// noteRequest records whether Consul has answered a request that ended with err at the time now.
func (c *contact) noteRequest(err error, now time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	failing := unanswered(err)
	if failing {
		c.outage.ends = now + outageGrace
	}
	if was, _ := c.failing.Get(); failing != was {
		c.failing.Set(failing)
	}
}

// noteSevere records that an outage is severe at the time now: it has ended this process's session, or nearly so. A severe
// outage may have ended the session of any other member, although that member is alive.
func (c *contact) noteSevere(now time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.outage.severeEnds = now + outageGrace
}

// unanswered reports whether err means that Consul is unreachable, overloaded or failing. A denied permission is an answer.
func unanswered(err error) bool {
	if err == nil || errors.Is(err, consul.ErrNoSession) || errors.Is(err, consul.ErrConflict) || errors.Is(err, context.Canceled) {
		return false
	}
	status := consul.HTTPStatus(err)
	return status == 0 || status == http.StatusTooManyRequests || status >= http.StatusInternalServerError
}

func (c *contact) get() Contact {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.known
}

func (c *contact) getOutage() outage {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.outage
}

func (c *contact) setNode(node string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.known.Node = node
}

func (c *contact) setRefused(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.known.Refused = err
}

// LongestGap is the longest time between two clock readings of a process that runs normally, which reads the clock every 250 ms.
// After a longer gap the process was stopped, starved or suspended, and its TTL check in Consul may have expired: check_ttl is at
// least 2 s, and the check is refreshed every 500 ms.
const LongestGap = 1250 * time.Millisecond

// gaps detects pauses of more than LongestGap in a series of events. It is safe for concurrent use.
type gaps struct {
	mu   sync.Mutex    // guards all following fields
	last time.Duration // when the latest event was
	end  time.Duration // when the latest gap ended
}

// observe records an event at the time now, and returns when the latest gap ended. If this event ends a gap, found is the length
// of the gap.
func (g *gaps) observe(now time.Duration) (end, found time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if gap := now - g.last; gap > LongestGap {
		g.end = now
		found = gap
	}
	g.last = max(g.last, now)
	return g.end, found
}

// watermark is a published time on the Process's clock that only advances. It is safe for concurrent use.
type watermark struct {
	latest.Latest[time.Duration]
	mu sync.Mutex // held by advance
}

func (w *watermark) advance(t time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if current, _ := w.Get(); t > current {
		w.Set(t)
	}
}

// wallClock is the current time as records show it: in UTC, to the second.
func wallClock() *time.Time {
	now := time.Now().UTC().Truncate(time.Second)
	return &now
}
