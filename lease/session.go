package lease

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/internal/lib/clock"
	"github.com/consul-vip/consul-vip/internal/lib/failurelog"
	"github.com/consul-vip/consul-vip/internal/lib/latest"
	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// Margin is the time between the hold deadline and the end of the session's TTL.
// The kernel removes an expired address up to a second late.
const Margin = time.Second

// A new member leaves free locks alone for joinWait, so that nodes that start together share the locks instead of
// the first taking all. Each member that joins meanwhile restarts the wait, up to joinWaitLimit.
const (
	joinWait      = time.Second
	joinWaitLimit = 5 * time.Second
)

// session is one Consul session, from its creation until it is lost. It is safe
// for concurrent use.
type session struct {
	id string
	// ctx ends with a cause that wraps ErrSessionLost the instant the session must
	// no longer be relied on.
	ctx  context.Context
	lose context.CancelCauseFunc
	ttl  time.Duration

	// Set only for an adopted session.
	adoptions []int64 // when the session was adopted, as the member key lists it
	enrolled  writeID // our write of the member key that has counted the adoption

	// Times on the Process's clock.
	created         time.Duration // when the request to create the session was sent
	joinWaitUntil   atomic.Int64  // a time.Duration; free locks are left alone until this time
	holdDeadline    atomic.Int64  // a time.Duration; nothing may be held after this time
	renewFailed     atomic.Int64  // a time.Duration; when a renewal last failed, or 0
	blamePauseUntil atomic.Int64  // a time.Duration; a loss before this time is blamed on a pause: see End.Paused
}

// newSession returns a session whose creation was requested at the time sent.
func newSession(id string, ttl, sent time.Duration) *session {
	s := &session{id: id, created: sent, ttl: ttl}
	s.ctx, s.lose = context.WithCancelCause(context.Background())
	s.holdDeadline.Store(int64(sent + ttl - Margin))
	s.joinWaitUntil.Store(int64(sent + joinWait))
	return s
}

// deadline is the hold deadline, after which nothing may be held.
func (s *session) deadline() time.Duration { return time.Duration(s.holdDeadline.Load()) }

// renewed moves the hold deadline after an answered renewal. The deadline counts from when the renewal was sent, which is safe
// because the server counts the TTL from when it received the renewal. An answer that comes after the deadline does not move it.
func (s *session) renewed(sent, now time.Duration) {
	if now < s.deadline() && s.ctx.Err() == nil {
		s.holdDeadline.Store(int64(sent + s.ttl - Margin))
	}
}

// renewedAt is when the last answered renewal was sent.
func (s *session) renewedAt() time.Duration { return s.deadline() + Margin - s.ttl }

// renewalsFail reports whether the renewals of the session fail too, while the watch has not shown a lock for the duration blind.
// A renewal that failed a moment ago counts, because after an outage the watch may recover seconds later than the renewals. A
// recent failure counts only while blind is below twice the TTL, so that occasional failures cannot hide a broken watch for ever.
func (s *session) renewalsFail(now, blind time.Duration) bool {
	overdue := now-s.renewedAt() > min(2*longestRenewInterval, s.ttl*2/5)
	failed := time.Duration(s.renewFailed.Load())
	return overdue || (blind < 2*s.ttl && failed != 0 && now-failed < longestRenewInterval)
}

// joinWaitEnd is when the process stops leaving free locks alone.
func (s *session) joinWaitEnd() time.Duration { return time.Duration(s.joinWaitUntil.Load()) }

// extendJoinWait restarts the joinWait if a member has joined during it, so that all members begin to acquire at the same time.
func (s *session) extendJoinWait(before, after *kv.State, now time.Duration) {
	if before == nil || now >= s.joinWaitEnd() {
		return
	}
	for node := range after.Members {
		if _, known := before.Members[node]; !known {
			s.joinWaitUntil.Store(int64(min(now+joinWait, s.created+joinWaitLimit)))
			return
		}
	}
}

// errAdoptedByOther ends our session when a second process with this name has adopted it, believing that we had ended.
var errAdoptedByOther = cause.RemovedLock.Errorf("%w: another process has adopted it", ErrSessionLost)

// adoptedByOther reports whether the member key m shows that another process has adopted s after this process did. A second
// adoption can happen if two processes with one name run in different network namespaces, where neither sees that the other is
// alive.
func (s *session) adoptedByOther(m kv.Member) bool {
	latest := func(times []int64) int64 { return slices.Max(append([]int64{0}, times...)) }
	return m.Session == s.id && latest(m.Adoptions) > latest(s.adoptions)
}

// This process's TTL check lives in the local Consul agent, and must survive the Consul agent's restart. Consul 1.22.3 (agent.go:
// persistCheckState, loadChecks, loadCheckState) writes each refresh to its data_dir, with the expiry rounded down to a second. A
// starting Consul agent finds the check passing until that time, and critical afterwards. Its first sync with the servers, at
// most 3 s later, ends the session of a critical check. So a Consul agent may always be away for CheckTTL less a second less the
// age of the last refresh: 3.5 s with the defaults.
//
// After a longer absence, the first refresh must reach the Consul agent before that sync, which can come 30 ms after the Consul
// agent begins to listen. Only the Consul agent expires a check, so until the sync the session lives, unless Serf, Consul's
// gossip, declares the host failed, which takes 5 s or more.
const (
	// longestCheckInterval is the longest time between two refreshes. For each refresh, the Consul agent tells the servers
	// nothing, but replaces a small file. ext4 writes the file to the disk at once, which makes about 1 GB a day.
	longestCheckInterval = 500 * time.Millisecond
	// longestCheckTimeout limits one refresh of the TTL check, so that a Consul agent that hangs does not delay the next refresh.
	longestCheckTimeout = time.Second
	// firstCheckTimeout limits the refresh before a session is created. It delays no other refresh, so it can be generous.
	firstCheckTimeout = 5 * time.Second
	// checkRetry is the longest pause after a failed refresh; the shortest is half of it.
	checkRetry = 100 * time.Millisecond
	// connectRetry replaces checkRetry while the connection is refused, because a refused attempt costs only microseconds.
	connectRetry = 10 * time.Millisecond
	// expiryShows is how soon after a pause the process learns that its check has expired.
	expiryShows = 3 * time.Second
)

// ttlCheck is this process's service at the local Consul agent, with its TTL check. The check, not the session's TTL, detects a
// dead or frozen process: the check's TTL has no minimum of 10 s, and the session ends within milliseconds of the check's expiry.
// runSessions owns the ttlCheck, and changes it only between two sessions.
type ttlCheck struct {
	process    *Process
	id         string // the ID of the service and its check, or empty if no check is wanted
	registered bool   // the Consul agent may know the service
}

// register registers the service, and makes its check pass.
func (c *ttlCheck) register(ctx context.Context) error {
	client := c.process.consul
	again := c.registered
	c.registered = true
	if err := client.Register(ctx, c.service()); err != nil {
		return err
	}
	if again {
		// Registering again marks the check as synced, even if the Consul agent never reached the servers. Only a change of the
		// check's status makes the Consul agent report it again, so set it to warning before it passes.
		_ = client.WarnCheck(ctx, c.id, c.timeout())
	}
	return client.PassCheck(ctx, c.id, firstCheckTimeout)
}

// resume takes over the check of the previous process. It returns errCheckExpired if the check is critical, because the servers
// are then about to end the session. It registers the service before it reads the status. Registering restarts the TTL and keeps
// the status, so the check cannot expire unnoticed between the read and the refresh.
func (c *ttlCheck) resume(ctx context.Context) error {
	client := c.process.consul
	c.registered = true
	if err := client.Register(ctx, c.service()); err != nil {
		return err
	}
	failing, err := client.FailingChecks(ctx)
	if err != nil {
		return err
	}
	if check, fails := failing[c.id]; fails && !check.IsWarning() {
		return errCheckExpired
	}
	return client.PassCheck(ctx, c.id, firstCheckTimeout)
}

// passMeanwhile refreshes the check until stop is called. Creating a session may take longer than the check lasts.
func (c *ttlCheck) passMeanwhile(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var background sync.WaitGroup
	background.Go(func() {
		for clock.Sleep(ctx, c.interval()) {
			_ = c.process.consul.PassCheck(ctx, c.id, c.timeout()) // if the failure lasts, ttlCheck.refresh logs it later
		}
	})
	return func() { cancel(); background.Wait() }
}

// refresh tells the local Consul agent that this process is alive, until the session ends.
func (c *ttlCheck) refresh(s *session) {
	p := c.process
	failures := failurelog.New(p.log, "refreshing the check")
	stale := false // the service must be registered again
	passed := p.now()
	for pause := c.interval(); clock.Sleep(s.ctx, pause); {
		stale = stale || p.consul.TokenChanged()
		err := c.pass(s.ctx, &stale)
		if s.ctx.Err() != nil {
			return
		}
		if err == nil {
			passed = p.now()
			p.contact.agent.observe(passed)
		} else {
			p.contact.noteAgent(err, p.now())
		}
		last := pause
		pause = c.pause(err, p.now()-passed)
		if last > connectRetry || pause > connectRetry {
			failures.Record(err) // skipped during the fast retries, which come a hundred times a second
		}
	}
}

// pass refreshes the check. It registers the service again if *stale is set or the Consul agent does not know the check, and
// leaves *stale set until a registration succeeds.
//
// The registration is stale after the token has changed. The Consul agent reports the check with the token of its registration,
// so Consul would miss an expiry once the old token is deleted. The check is unknown after the Consul agent has lost its state.
// The session then survives if the service is back before the Consul agent next syncs with the servers.
func (c *ttlCheck) pass(ctx context.Context, stale *bool) error {
	err := c.process.consul.PassCheck(ctx, c.id, c.timeout())
	if !*stale && !consul.UnknownCheck(err) {
		return err
	}
	firstTry := !*stale
	*stale = true
	once, cancel := context.WithTimeout(ctx, c.timeout())
	defer cancel()
	if err := c.process.consul.Register(once, c.service()); err != nil {
		// A new node ID of the Consul agent may be the cause: once Consul 1.14 has tried to sync with the servers under a new ID,
		// every registration of this service fails.
		if firstTry {
			c.process.warnOfNewID(ctx)
		}
		return err
	}
	*stale = false
	err = c.process.consul.PassCheck(ctx, c.id, c.timeout())
	c.process.warnOfNewID(ctx)
	return err
}

// pause returns the time until the next refresh. failing is the time since the last success. A Consul agent that does not answer
// may be starting, so retries are fast. If it keeps refusing, for example because of the token, the retries slow down again.
func (c *ttlCheck) pause(err error, failing time.Duration) time.Duration {
	late := failing > 2*c.process.cfg.CheckTTL
	switch {
	case err == nil, consul.HTTPStatus(err) != 0 && late:
		return latest.Period(time.Now(), c.interval())
	case consul.NobodyListens(err) && !late:
		return consul.Jitter(connectRetry)
	}
	return consul.Jitter(checkRetry)
}

// deregister removes the service from the Consul agent, unless another host's session may depend on it. A service that stays is
// removed by Consul after its check has expired.
func (c *ttlCheck) deregister(ctx context.Context) error {
	if !c.registered || c.process.borrowsName() {
		return nil
	}
	return c.process.consul.Deregister(ctx, c.id)
}

func (c *ttlCheck) service() consul.Service {
	cfg := &c.process.cfg
	return consul.Service{ID: c.id, Name: cfg.Service, Version: cfg.Version, Prefix: cfg.Prefix, TTL: cfg.CheckTTL, Endpoint: cfg.Endpoint}
}

func (c *ttlCheck) interval() time.Duration {
	return min(c.process.cfg.CheckTTL/3, longestCheckInterval)
}

func (c *ttlCheck) timeout() time.Duration { return min(c.process.cfg.CheckTTL/3, longestCheckTimeout) }

// mayExpire reports whether a pause of the process can let a check expire. The last refresh may have been one interval before
// the pause, and the next may come one interval after it.
func mayExpire(ttl, pause time.Duration) bool { return ttl > 0 && pause+2*longestCheckInterval >= ttl }
