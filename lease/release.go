package lease

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/consul-vip/consul-vip/internal/failurelog"
	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/state"
)

const (
	// releaseTimeout bounds releasing a lock; the end of the session does the rest.
	releaseTimeout = 1500 * time.Millisecond

	// holdOffTime is how long a lock is left to others after a release that an
	// operator requested and that had no successor: enough for a `consul lock` that
	// waits, or is about to be started.
	holdOffTime = 10 * time.Second

	// refusedLimit is how long Consul may refuse the release of a lock that counts as lost.
	refusedLimit = 10 * time.Second

	// acceptTimeout leaves Consul as much time as for a transfer.
	acceptTimeout = transferTimeout
	// acceptedAtOnce is how many release requests of a group fit into one transaction.
	acceptedAtOnce = 64

	// orphanInterval is how often locks without a holder are looked for.
	orphanInterval = time.Second
)

// finalRecord is the record to release the lock with.
func (h *Held) finalRecord(reason error, left Left) state.Record {
	if left.clean() && !h.isBound() && h.Previous.State != state.RecordUnknown {
		return h.Previous.Unserved()
	}
	previous := h.previousOwners()
	own := h.record.Next(h.record, previous)
	own.At, own.Reason = wallClock(), reason.Error()
	if left.Unclean {
		previous = own.PreviousOwners()
	}
	final := own.Next(state.Record{Node: own.Node, At: own.At, Reason: own.Reason}, previous)
	switch {
	case left.Contested != nil:
		final.State, final.Contested = state.RecordContested, h.met(*left.Contested, *own.At)
	case !h.isBound() || left.Unclean:
		return own
	default:
		final.State, final.Contested = state.RecordReleased, h.contender.stranger.recall(h.keeper.now())
	}
	return final
}

// met completes the report of a stranger that this process has met now.
func (h *Held) met(c state.Contested, now time.Time) *state.Contested {
	c.By, c.Since, c.At = h.keeper.Node(), now, now
	if h.Contested != nil && h.Contested.MAC == c.MAC {
		c.Since = h.Contested.Since
	}
	return &c
}

// release releases the lock with its final record. It tries until it has
// succeeded, the session is lost or ctx has ended: a lock without a serving owner
// helps nobody. If Consul goes on refusing, for example because of a missing permission, renewals
// would keep a lost lock from all others for ever: then the session is lost as well.
func (h *Held) release(ctx context.Context, reason error, left Left) {
	record := h.finalRecord(reason, left)
	var pause consul.Backoff
	failures := failurelog.New(h.log, "releasing the lock")
	for began := h.keeper.now(); ; {
		err := h.releaseOnce(ctx, record)
		if err == nil {
			return
		}
		failures.Record(err)
		refused := errors.Is(err, consul.ErrConflict) || consul.HTTPStatus(err) == http.StatusForbidden
		if refused && errors.Is(reason, ErrLockLost) && h.keeper.now()-began > refusedLimit {
			h.session.lose(fmt.Errorf("%w: a lost lock could not be released: %w", ErrSessionLost, err))
		}
		if h.session.ctx.Err() != nil || !pause.WaitInStep(ctx) {
			h.keeper.contenders.unanswered(h.keeper.now())
			return
		}
	}
}

// releaseOnce releases the key as we left it and no other: a request that was given
// up may still arrive after the lock has become ours again.
func (h *Held) releaseOnce(ctx context.Context, record state.Record) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	key := h.keeper.keys.Lock(h.contender.name)
	for {
		index, err := h.keeper.consul.Commit(ctx,
			consul.Unchanged(key, h.written.index),
			consul.Release(key, record.Encode(), h.session.id))
		if err == nil {
			h.written.index = index
			return nil
		}
		if !errors.Is(err, consul.ErrConflict) {
			return err
		}
		l, readErr := h.keeper.consul.ReadLock(ctx, key)
		switch {
		case readErr != nil:
			return readErr
		case l.Session != h.session.id:
			return nil // not ours any more
		case l.Index != h.written.index && l.Record.TransferredTo(h.keeper.Node()):
			return nil // transferred to us again meanwhile: the giver may serve still
		case l.Index == h.written.index:
			return err // refused for another reason, such as a missing permission
		}
		h.written.index = l.Index
	}
}

// accept deletes the release request at index, so that it is carried out once. It
// returns false if the request was withdrawn or changed, which the watch is about
// to show, or if Consul does not confirm the deletion: a request is rather not
// carried out at all than after the operator has given up.
func (h *Held) accept(ctx context.Context, index uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, acceptTimeout)
	defer cancel()
	v, _ := h.keeper.latest.Get()
	if v.State == nil {
		return false
	}
	a, requests := h.contender.joinAcceptance(v.State, index)
	if a == nil {
		return false
	}
	if requests != nil {
		h.contender.endAcceptance(v.State, a, h.deleteRequests(ctx, v.State, requests))
		return a.ok
	}
	select {
	case <-a.done:
		return a.ok
	case <-ctx.Done():
		return false
	}
}

// deleteRequests deletes the release requests of these locks as s shows them, and reports whether Consul
// has confirmed that.
func (h *Held) deleteRequests(ctx context.Context, s *state.State, locks []string) bool {
	var ops []consul.Op
	for _, name := range locks[:min(len(locks), acceptedAtOnce)] {
		key := h.keeper.keys.Release(name)
		ops = append(ops, consul.Unchanged(key, s.Requests[name].Index), consul.Delete(key))
	}
	_, err := h.keeper.consul.Commit(ctx, ops...)
	if err != nil && !errors.Is(err, consul.ErrConflict) {
		h.log.Warn("could not accept the release request", "error", err)
	}
	return err == nil
}

// releaseOrphans releases the locks under session s that this process does not
// contend for: a lock that was transferred to it a moment after it had stopped
// contending, or one whose acquisition Consul did not confirm.
func (k *Keeper) releaseOrphans(s *session) {
	for consul.Sleep(s.ctx, orphanInterval) {
		v, _ := k.latest.Get()
		if v.State == nil {
			continue
		}
		// Collect all of them first: once one is released, v is too old for beginOrphan.
		var names []string
		for name, l := range v.Locks {
			if l.Session == s.id && k.contenders.beginOrphan(v.State, name) {
				names = append(names, name)
			}
		}
		if len(names) == 0 {
			continue
		}
		k.log.Warn("releasing orphaned locks", "locks", len(names), "first", slices.Min(names))
		var g errgroup.Group
		for _, name := range names {
			g.Go(func() error { return k.releaseOrphan(s, v.History, name, v.Locks[name]) })
		}
		if err := g.Wait(); err != nil {
			k.log.Debug("could not release every orphaned lock", "error", err)
		}
	}
}

func (k *Keeper) releaseOrphan(s *session, history uint64, name string, l state.Lock) error {
	key := k.keys.Lock(name)
	index, err := k.consul.Commit(s.ctx,
		consul.Unchanged(key, l.Index),
		consul.Release(key, l.Record.Unserved().Encode(), s.id))
	if err != nil && !errors.Is(err, consul.ErrConflict) && !errors.Is(err, consul.ErrUnsent) {
		k.contenders.unanswered(k.now())
	}
	k.contenders.endOrphan(name, mark{history, index})
	return err
}
