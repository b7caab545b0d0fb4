package lease

import (
	"context"
	"fmt"
	"time"

	"github.com/consul-vip/consul-vip/internal/lib/failurelog"
	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// watchWatchdog is the watchdog period of the watch. A query and the pause after its failure take 10 s at most.
const watchWatchdog = 20 * time.Second

// observed is a State and what it proves. Times are on the Process's clock. The State is nil before the first answer.
type observed struct {
	*kv.State
	sent   time.Duration // when the query was sent
	known  time.Duration // when a change that the State shows was last known to be current
	proved time.Duration // when the last consistent read was sent: this query or an earlier one
}

// writeID identifies a write to a key. Indexes compare only within one [kv.State].History.
type writeID struct {
	history uint64 // of the State
	index   uint64 // the key's ModifyIndex
}

// shownBy reports whether s is new enough to show the write at m.
func (m writeID) shownBy(s *kv.State) bool {
	return s.History > m.history || (s.History == m.history && s.Index >= m.index)
}

// after reports whether m is a later write than o.
func (m writeID) after(o writeID) bool {
	return m.history > o.history || (m.history == o.history && m.index > o.index)
}

// watch keeps the latest State up to date with a single blocking query for all
// locks, until ctx ends.
func (p *Process) watch(ctx context.Context) {
	failures := failurelog.New(p.log, "watching the locks")
	loop := p.cfg.Loops.Add("watch")
	defer loop.End()
	loop.Turn(watchWatchdog)
	for a, err := range p.consul.Follow(ctx, p.keys, p.now, p.reread) {
		loop.Turn(watchWatchdog)
		failures.Record(err)
		p.contact.noteQuery(err, p.now())
		p.absences.end(func(node string) bool { return err != nil || a.Members[node].Session != "" })
		if err != nil {
			if p.cfg.CheckTTL == 0 && consul.HTTPStatus(err) == 0 { // any HTTP status shows that the local Consul agent works
				p.contact.noteAgent(err, p.now())
			}
			continue
		}
		before, _ := p.latest.Get()
		a.State = a.Remembering(before.State, p.absences.final)
		now, gap := p.readClock()
		if own, _ := p.session.Get(); own != nil {
			own.extendJoinWait(before.State, a.State, now)
		}
		// Consul answers a blocking query right at the change, so the answer is normally current. If this process or the local
		// agent was paused meanwhile, the answer may be as old as the query.
		if p.cfg.CheckTTL > 0 { // otherwise the Consul agent gets too few requests to tell
			agentGap, _ := p.contact.agent.observe(now)
			gap = max(gap, agentGap)
		}
		known := now
		if gap > a.Sent {
			known = a.Sent
		}
		proved := before.proved
		if a.Consistent {
			proved = a.Sent
		}
		p.latest.Set(observed{a.State, a.Sent, known, proved})
		p.contact.leader.advance(proved)
		news := a.State.Since(before.State)
		news.All = news.All || a.Consistent // somebody may wait for a consistent read
		p.contenders.notify(news)
	}
}

// Answers returns true once Consul's leader has answered a request that was sent at the time since or later, and false
// if ctx ends first. It needs no session. If it has to ask, one request serves all callers.
func (p *Process) Answers(ctx context.Context, since time.Duration) bool {
	for {
		answered, changed := p.contact.leader.Get()
		if answered > 0 && answered >= since {
			return true
		}
		p.askLeader(since)
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// askLeader requests a consistent read of all keys, unless one was requested after since. Otherwise, with thousands of
// locks to confirm, one list of megabytes would follow the other.
func (p *Process) askLeader(since time.Duration) {
	if time.Duration(p.asked.Load()) <= max(since, 0) {
		p.asked.Store(int64(p.now()))
		p.reread.Set()
	}
}

// readLock returns a lock from a consistent read that was sent after this call began. The watch's read serves all
// callers, so a failed transaction of many locks costs one request. If the watch has no answer for the session's TTL,
// the key is read alone. The error is the cause of ctx, or says why the key could not be read.
func (p *Process) readLock(ctx context.Context, name string) (l kv.Lock, sent time.Duration, err error) {
	since, timeout := p.now(), time.NewTimer(p.cfg.SessionTTL)
	defer timeout.Stop()
	for {
		v, changed := p.latest.Get()
		if v.State != nil && v.proved >= since {
			l, exists := v.Locks[name]
			if !exists && v.Filtered {
				return kv.Lock{}, 0, fmt.Errorf("reading %s: %w", p.keys.Lock(name), consul.ErrFiltered)
			}
			return l, v.proved, nil
		}
		p.reread.Set()
		select {
		case <-changed:
		case <-timeout.C:
			sent = p.now()
			l, err = p.consul.ReadLock(ctx, p.keys.Lock(name))
			return l, sent, err
		case <-ctx.Done():
			return kv.Lock{}, 0, context.Cause(ctx)
		}
	}
}
