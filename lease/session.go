package lease

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/consul-vip/consul-vip/internal/failurelog"
	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/state"
)

// Margin is the time between the hold deadline and the end of the session's TTL.
// The kernel removes an expired address up to a second late.
const Margin = time.Second

// settleTime is how long a new member leaves free locks alone, so that nodes that
// start together find each other and share the locks, instead of the first taking
// all. settleLimit is the longest if more and more members arrive.
const (
	settleTime  = time.Second
	settleLimit = 5 * time.Second
)

// longestRenewInterval is how often a session is renewed at least, and shortestRenewInterval at most.
const (
	longestRenewInterval  = 5 * time.Second
	shortestRenewInterval = 500 * time.Millisecond
)

// outlastsCheck is how much later than the check the hold deadline must end at any moment. The address of
// a killed owner ends before the deadline, and must stay until its lock is free.
const outlastsCheck = 2500 * time.Millisecond

// renewTurn is how long a renewal and the pause before the next may take, which are 8 s at
// most.
const renewTurn = 20 * time.Second

// renewalsWork is how long ago the last answered renewal may be if renewals are
// answered at present.
const renewalsWork = 2 * longestRenewInterval

// createTries are the tries to create a session before all steps are repeated, and createPause is
// the pause between two.
const (
	createTries = 5
	createPause = 100 * time.Millisecond
)

// firstCheckTry is the deadline of the first refresh of the check: no other one waits for it, and an agent
// that takes seconds to answer serves as well.
const firstCheckTry = 5 * time.Second

// deadlinePoll bounds how late a deadline is noticed after the machine was
// suspended; Go's timers stand still meanwhile.
const deadlinePoll = 250 * time.Millisecond

// session is one Consul session, from its creation until it is lost. It is safe
// for concurrent use.
type session struct {
	id string
	// ctx ends with a cause that wraps ErrSessionLost the instant the session must
	// no longer be relied on.
	ctx  context.Context
	lose context.CancelCauseFunc
	ttl  time.Duration

	// Times on the Keeper's clock.
	created      time.Duration // when the request to create it was sent
	settledAt    atomic.Int64  // a time.Duration: until then free locks are left alone
	holdDeadline atomic.Int64  // a time.Duration: the hold deadline F
}

// newSession starts a session's life. The request to create it was sent at the
// time sent.
func newSession(id string, ttl, sent time.Duration) *session {
	s := &session{id: id, created: sent, ttl: ttl}
	s.ctx, s.lose = context.WithCancelCause(context.Background())
	s.holdDeadline.Store(int64(sent + ttl - Margin))
	s.settledAt.Store(int64(sent + settleTime))
	return s
}

// settled is when the process stops leaving free locks alone.
func (s *session) settled() time.Duration { return time.Duration(s.settledAt.Load()) }

// settle waits longer, up to settleLimit, when a member arrives before the session
// is settled: members that start together are then settled at the same time.
func (s *session) settle(before, after *state.State, now time.Duration) {
	if before == nil || now >= s.settled() {
		return
	}
	for node := range after.Members {
		if _, known := before.Members[node]; !known {
			s.settledAt.Store(int64(min(now+settleTime, s.created+settleLimit)))
			return
		}
	}
}

// renewed moves the hold deadline. The server counts the TTL from when it received
// the renewal, which is after it was sent. An answer that comes after the deadline
// revives nothing.
func (s *session) renewed(sent, now time.Duration) {
	if now < s.deadline() && s.ctx.Err() == nil {
		s.holdDeadline.Store(int64(sent + s.ttl - Margin))
	}
}

// deadline is the hold deadline F, past which nothing may be held.
func (s *session) deadline() time.Duration { return time.Duration(s.holdDeadline.Load()) }

// renewedAt is when the last answered renewal was sent.
func (s *session) renewedAt() time.Duration { return s.deadline() + Margin - s.ttl }

// establish creates a session, however long Consul takes. The error is ctx's cause
// or one that waiting does not cure, ErrNodeTaken or consul.ErrDatacenter. A session
// that was created although ctx has ended comes with the error, so that it can be
// destroyed.
func (k *Keeper) establish(ctx context.Context) (*session, error) {
	pause, name := consul.Backoff{}, nameWait{}
	failures := failurelog.New(k.log, "creating a session")
	loop := k.cfg.Loops.Add("session")
	defer loop.End()
	for {
		loop.Turn(establishTurn)
		s, err := k.tryEstablish(ctx)
		switch err = name.outcome(k, err); {
		case ctx.Err() != nil:
			return s, context.Cause(ctx)
		case errors.Is(err, ErrNodeTaken), errors.Is(err, consul.ErrDatacenter):
			return nil, err
		case err == nil:
			failures.Record(nil)
			k.contact.refused(nil)
			k.log.Info("session created", "session", s.id, "node", k.Node())
			return s, nil
		}
		// The check usually reaches the catalog between the first try and the second.
		if pause.Retrying() {
			failures.Record(err)
			k.contact.refused(err)
		}
		if !pause.Wait(ctx) {
			return nil, context.Cause(ctx)
		}
	}
}

func (k *Keeper) tryEstablish(ctx context.Context) (*session, error) {
	if err := k.identify(ctx); err != nil {
		return nil, err
	}
	if err := k.evictPrevious(ctx); err != nil {
		return nil, err
	}
	if k.checkID != "" {
		again := k.registered
		k.registered = true
		if err := k.consul.Register(ctx, k.service()); err != nil {
			return nil, err
		}
		if again {
			// If the agent could not report the check to the servers, it takes it for reported since the
			// service was registered again. A status that changes is reported anew.
			_ = k.consul.WarnCheck(ctx, k.checkID, k.checkTry())
		}
		if err := k.consul.PassCheck(ctx, k.checkID, firstCheckTry); err != nil {
			return nil, err
		}
		defer k.passMeanwhile(ctx)()
	}
	return k.createSession(ctx)
}

// passMeanwhile refreshes the check until stop is called. To create a session may take longer than the
// check lasts; the session would end as soon as it is there.
func (k *Keeper) passMeanwhile(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var beside sync.WaitGroup
	beside.Go(func() {
		for consul.Sleep(ctx, k.checkInterval()) {
			_ = k.consul.PassCheck(ctx, k.checkID, k.checkTry()) // refreshCheck tells if it goes on failing
		}
	})
	return func() { cancel(); beside.Wait() }
}

// createSession creates a session. The servers refuse one whose check they do not
// know to be passing, and hear of the check some milliseconds after the agent. With a
// longer pause between two tries the check could run out each time before the next.
func (k *Keeper) createSession(ctx context.Context) (*session, error) {
	for try := 1; ; try++ {
		sent, _ := k.look() // nothing looked before the first session
		id, err := k.consul.CreateSession(ctx, sessionName, k.checkID, k.cfg.SessionTTL)
		switch {
		case err == nil:
			return newSession(id, k.cfg.SessionTTL, sent), nil
		case k.checkID == "" || try == createTries || !consul.Sleep(ctx, createPause):
			return nil, err
		}
	}
}

// keep holds s alive until it is lost or ctx ends, and returns the reason.
func (k *Keeper) keep(ctx context.Context, s *session) error {
	stop := context.AfterFunc(ctx, func() { s.lose(context.Cause(ctx)) })
	defer stop()

	var g errgroup.Group
	g.Go(func() error { k.expireAtDeadline(s); return nil })
	g.Go(func() error { k.renew(s); return nil })
	g.Go(func() error { k.keepMember(s); return nil })
	g.Go(func() error { k.releaseOrphans(s); return nil })
	g.Go(func() error { k.removeFormer(s); return nil })
	if k.checkID != "" {
		g.Go(func() error { k.refreshCheck(s); return nil })
	}
	_ = g.Wait() // none of them fails, each ends with s.ctx
	return context.Cause(s.ctx)
}

// expireAtDeadline loses the session at the hold deadline, on the boot-time clock.
// Its looks at the clock also find gaps.
func (k *Keeper) expireAtDeadline(s *session) {
	for {
		now, _ := k.look()
		left := s.deadline() - now
		if left <= 0 {
			s.lose(fmt.Errorf("%w: no renewal was answered for %s", ErrSessionLost, s.ttl-Margin))
			return
		}
		if !consul.Sleep(s.ctx, min(left, deadlinePoll)) {
			return
		}
	}
}

// renewInterval is how often the session is renewed: more often if its TTL is hardly longer than the check's.
func (k *Keeper) renewInterval() time.Duration {
	ttl := k.cfg.SessionTTL
	return max(min(ttl/6, longestRenewInterval, ttl-Margin-k.cfg.CheckTTL-outlastsCheck), shortestRenewInterval)
}

// renew renews the session every few seconds.
func (k *Keeper) renew(s *session) {
	interval := k.renewInterval()
	loop := k.cfg.Loops.Add("session")
	defer loop.End()
	loop.Turn(renewTurn)
	failures := failurelog.New(k.log, "renewing the session")
	pause := interval
	for consul.Sleep(s.ctx, pause) {
		loop.Turn(renewTurn)
		err := k.renewOnce(s.ctx, s)
		if s.ctx.Err() != nil {
			return
		}
		failures.Record(err)
		if pause = interval; err != nil {
			pause = consul.Jitter(time.Second)
		}
	}
}

// renewOnce renews s, and loses it where Consul says that it is gone.
func (k *Keeper) renewOnce(ctx context.Context, s *session) error {
	sent := k.now()
	err := k.consul.RenewSession(ctx, s.id)
	k.outage.note(err, k.now())
	switch {
	case errors.Is(err, consul.ErrNoSession):
		s.lose(fmt.Errorf("%w: %w", ErrSessionLost, err))
	case err == nil:
		now := k.now()
		s.renewed(sent, now)
		if k.cfg.Renewed != nil {
			k.cfg.Renewed(now - sent)
		}
	}
	return err
}
