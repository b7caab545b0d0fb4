package lease

import (
	"context"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/internal/latest"
	"github.com/consul-vip/consul-vip/internal/lib/failurelog"
	"github.com/consul-vip/consul-vip/lease/consul"
)

// The check lives in the local agent, and must survive the agent's restart. Consul 1.22.3 (agent.go:
// persistCheckState, loadChecks, loadCheckState) writes each refresh to the agent's data_dir, with its expiry rounded
// down to a second. A starting agent finds the check passing until that time, and critical afterwards. Its first sync
// with the servers, at most 3 s later, ends the session of a critical check. So an agent may always be away for CheckTTL
// less a second less the age of the last refresh: 3.5 s with the defaults.
//
// After a longer absence, the first refresh must reach the agent before that sync, which can come 30 ms after it begins
// to listen. Only the agent expires a check, so until then the session lives, unless Serf declares the host failed,
// which takes 5 s or more.
const (
	// longestCheckInterval is the longest time between two refreshes. A refresh is cheap: the agent writes a small file
	// without syncing it, and tells the servers nothing.
	longestCheckInterval = 500 * time.Millisecond
	// longestCheckTimeout limits one refresh, so that an agent that hangs does not delay the next one.
	longestCheckTimeout = time.Second
	// firstCheckTimeout limits the refresh that precedes a session. No other one waits for it, so the agent may be slow.
	firstCheckTimeout = 5 * time.Second
	// checkRetry is the longest pause after a failed refresh; the shortest is half of it.
	checkRetry = 100 * time.Millisecond
	// connectRetry replaces checkRetry while the connection is refused, which takes only microseconds to find out.
	connectRetry = 10 * time.Millisecond
	// expiryShows is how soon after a pause the process learns that its check has expired.
	expiryShows = 3 * time.Second
)

// mayExpire reports whether a pause of the process can let a check expire. An interval may pass before it, and one after it.
func mayExpire(ttl, pause time.Duration) bool { return ttl > 0 && pause+2*longestCheckInterval >= ttl }

// ttlCheck is this process's service at the local agent, with its TTL check. The check, not the session's TTL, detects
// a dead or frozen process: it has no minimum of 10 s, and the session ends within milliseconds of its expiry.
// runSessions owns it, and changes it only between two sessions.
type ttlCheck struct {
	process    *Keeper
	id         string // of the service and its check; empty if no check is wanted
	registered bool   // the agent may know the service
}

func (c *ttlCheck) interval() time.Duration {
	return min(c.process.cfg.CheckTTL/3, longestCheckInterval)
}

func (c *ttlCheck) timeout() time.Duration { return min(c.process.cfg.CheckTTL/3, longestCheckTimeout) }

func (c *ttlCheck) service() consul.Service {
	cfg := &c.process.cfg
	return consul.Service{ID: c.id, Name: cfg.Service, Version: cfg.Version, Prefix: cfg.Prefix, TTL: cfg.CheckTTL, Endpoint: cfg.Endpoint}
}

// register registers the service, and makes its check pass.
func (c *ttlCheck) register(ctx context.Context) error {
	client, again := c.process.consul, c.registered
	c.registered = true
	if err := client.Register(ctx, c.service()); err != nil {
		return err
	}
	if again {
		// A new registration marks the check as synced, even if the agent never reached the servers. Only a change of
		// its status makes the agent report it again.
		_ = client.WarnCheck(ctx, c.id, c.timeout())
	}
	return client.PassCheck(ctx, c.id, firstCheckTimeout)
}

// resume is register for the check of a previous process. It returns errCheckExpired if it comes too late: the servers may
// not have ended the session yet, but will. A registration restarts the TTL and keeps the status, so a check that passes
// afterwards has not expired.
func (c *ttlCheck) resume(ctx context.Context) error {
	client := c.process.consul
	c.registered = true
	if err := client.Register(ctx, c.service()); err != nil {
		return err
	}
	critical, err := client.CriticalChecks(ctx)
	if err != nil {
		return err
	}
	if _, expired := critical[c.id]; expired {
		return errCheckExpired
	}
	return client.PassCheck(ctx, c.id, firstCheckTimeout)
}

func (c *ttlCheck) deregister(ctx context.Context) error {
	if !c.registered {
		return nil
	}
	return c.process.consul.Deregister(ctx, c.id)
}

// passMeanwhile refreshes the check until stop is called. Creating a session may take longer than the check lasts.
func (c *ttlCheck) passMeanwhile(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var background sync.WaitGroup
	background.Go(func() {
		for consul.Sleep(ctx, c.interval()) {
			_ = c.process.consul.PassCheck(ctx, c.id, c.timeout()) // refresh logs a failure that lasts
		}
	})
	return func() { cancel(); background.Wait() }
}

// refresh tells the local agent that this process is alive, until the session ends.
func (c *ttlCheck) refresh(s *session) {
	k := c.process
	failures := failurelog.New(k.log, "refreshing the check")
	stale := false // the service must be registered again
	passed := k.now()
	for pause := c.interval(); consul.Sleep(s.ctx, pause); {
		stale = stale || k.consul.TokenChanged()
		err := c.pass(s.ctx, &stale)
		if s.ctx.Err() != nil {
			return
		}
		if err == nil {
			passed = k.now()
			k.contact.agent.observe(passed)
		} else {
			k.contact.noteAgent(err, k.now())
		}
		last := pause
		pause = c.pause(err, k.now()-passed)
		if last > connectRetry || pause > connectRetry {
			failures.Record(err) // but not a hundred times a second
		}
	}
}

// pass refreshes the check, and registers the service again if it is stale. That is so after a change of the token:
// the agent reports the check with the token of its registration, so Consul would miss the expiry once that token is
// deleted. It is also so if the agent has lost its state: the session survives if we are faster than its next sync.
func (c *ttlCheck) pass(ctx context.Context, stale *bool) error {
	err := c.process.consul.PassCheck(ctx, c.id, c.timeout())
	if !*stale && !consul.UnknownCheck(err) {
		return err
	}
	*stale = true
	once, cancel := context.WithTimeout(ctx, c.timeout())
	defer cancel()
	if err := c.process.consul.Register(once, c.service()); err != nil {
		return err
	}
	*stale = false
	return c.process.consul.PassCheck(ctx, c.id, c.timeout())
}

// pause is the time until the next refresh, if refreshes have been failing for so long. An agent that does not answer
// may be starting right now. One that keeps refusing, for example because of the token, is asked at the usual interval.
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
