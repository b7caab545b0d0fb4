package lease

import (
	"errors"
	"math/rand/v2"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/consul-vip/consul-vip/internal/failurelog"
	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/state"
)

// keepMember keeps this process's member key under session s and up to date, for
// as long as s lives and Leave has not been called: whatever happens to the key, it
// is written again.
func (k *Keeper) keepMember(s *session) {
	var (
		written  mark // our last write
		pause    consul.Backoff
		failures = failurelog.New(k.log, "registering as a member")
	)
	for s.ctx.Err() == nil {
		v, seen := k.latest.Get()
		setback := k.setbackLeft()
		entry, leaving, altered := k.entry(s)
		if v.State != nil && written.shownBy(v.State) && !leaving && v.MayBeDead(k.Node()) {
			// This process may not see otherwise that a lock was taken from it: it may have just given
			// that up.
			k.setBack(errors.New("others take this host for dead"))
			entry, leaving, altered = k.entry(s)
		}
		if v.State == nil || !written.shownBy(v.State) || current(v.Members[k.Node()], entry, leaving) {
			k.awaitChange(s, seen, altered, setback)
			continue
		}
		ops := []consul.Op{consul.Enroll(k.keys.Member(k.Node()), entry.Encode(), s.id)}
		if leaving {
			ops = k.withdraw(s)
		}
		index, err := k.consul.Commit(s.ctx, ops...)
		switch {
		case s.ctx.Err() != nil:
		case errors.Is(err, consul.ErrConflict) && !leaving:
			// Our session has ended, which the next renewal would tell seconds later. Or another one has
			// the key: two instances that have started together have the same name.
			if _ = k.renewOnce(s.ctx, s); s.ctx.Err() == nil {
				failures.Record(err)
			}
			pause.Wait(s.ctx)
		case err != nil && !errors.Is(err, consul.ErrConflict):
			failures.Record(err)
			pause.Wait(s.ctx)
		default:
			failures.Record(nil)
			pause.Reset()
			written = mark{v.History, max(index, v.Index+1)}
		}
	}
}

// awaitChange returns when the member key or what it should say may have changed.
func (k *Keeper) awaitChange(s *session, seen, altered <-chan struct{}, setback time.Duration) {
	var over <-chan time.Time
	if setback > 0 {
		over = time.After(setback)
	}
	select {
	case <-seen:
	case <-altered:
	case <-over:
	case <-s.ctx.Done():
	}
}

// entry is the value of the member key under s, whether this process is about to
// end, and a channel that closes when either changes.
func (k *Keeper) entry(s *session) (m state.Member, leaving bool, altered <-chan struct{}) {
	m, leaving, altered = k.contenders.member()
	m.Node, m.Session, m.Version = k.Node(), s.id, k.cfg.Version
	m.Agent, m.Moves = k.agent.Identity(), true
	return m, leaving, altered
}

// current reports whether the member key says what it should.
func current(m, entry state.Member, leaving bool) bool {
	if leaving {
		return m.Session != entry.Session
	}
	return m.Same(entry)
}

// withdraw deletes the member key if it is ours.
func (k *Keeper) withdraw(s *session) []consul.Op {
	key := k.keys.Member(k.Node())
	return []consul.Op{consul.HeldBy(key, s.id), consul.Delete(key)}
}

// formerAfter is how long after the beginning of its session a process removes the keys of members that are
// gone, at the earliest. One that was only restarted has its key again by then. It takes up to twice as long,
// so that those that start together do not all do it.
const formerAfter = time.Minute

// removeFormer deletes the keys of members that have ended without deleting them. Where hosts die and
// others come under new names, there would be ever more, and each change of a lock has everybody read them all.
func (k *Keeper) removeFormer(s *session) {
	if !consul.Sleep(s.ctx, formerAfter+rand.N(formerAfter)) {
		return
	}
	v, _ := k.latest.Get()
	if v.State == nil {
		return
	}
	var g errgroup.Group
	for node, f := range v.Former {
		if f.Index == 0 {
			continue
		}
		g.Go(func() error { return k.consul.DeleteUnchanged(s.ctx, k.keys.Member(node), f.Index) })
	}
	if err := g.Wait(); err != nil { // another member was faster, or it is back
		k.log.Debug("could not delete the key of every former member", "error", err)
	}
}
