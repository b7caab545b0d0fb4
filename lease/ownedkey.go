package lease

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/internal/lib/clock"
	"github.com/consul-vip/consul-vip/internal/lib/failurelog"
	"github.com/consul-vip/consul-vip/internal/lib/latest"
	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

const (
	// releaseTimeout limits one attempt to release a lock. If a stop's attempt fails, the end of the session frees the lock.
	releaseTimeout = 1500 * time.Millisecond
	// refusedLimit is how long Consul may refuse the release of a lost lock before this process gives up its session.
	refusedLimit = 10 * time.Second
	// transferTimeout limits a transfer. A stop may take four seconds, and needs time for a release if the transfer fails.
	transferTimeout = time.Second
	// transfersPerTimeout is how many transfers get one transferTimeout. They fill three transactions, which even an overloaded
	// Consul commits in that time.
	transfersPerTimeout = 100
	// takeBackTimeout limits the attempts to take a lock back. It is what remains of a stop's four seconds after a transfer, the
	// wait for the successor's ready frame, and the cleanup.
	takeBackTimeout = 750 * time.Millisecond
)

// ownedKey is the key of a held lock, as this process has last written or seen it. It belongs to the maintainer.
type ownedKey struct {
	process *Process
	session *session
	name    string
	log     hclog.Logger
	known   *watermark             // when the lock was last known to be ours; shared with the Hold
	terms   *latest.Latest[*Terms] // shared with the Contender

	written writeID       // our last write, on which the next write is conditional
	seen    time.Duration // when the query was sent that last showed the lock as ours
	// transferEnd is how the hold ends if the transfer under way succeeds, or nil if there is no transfer. The watch may show
	// the success before Consul answers the write.
	transferEnd *End
}

// verify compares the key with the latest State. It returns true if the hold has to end at once.
func (k *ownedKey) verify(v observed) (End, bool) {
	// A State from before our last write says nothing about this hold.
	if v.State == nil || !k.written.shownBy(v.State) {
		return End{}, false
	}
	l, exists := v.Locks[k.name]
	switch {
	case !exists && v.Filtered:
		return End{}, false // ACLs may hide the key
	case l.Session != k.session.id || l.Record.Session != k.session.id:
		return k.lost(l), true
	case l.Record.State == kv.RecordHandover && v.History == k.written.history && l.Index > k.written.index:
		return End{Kind: Transferred, Reason: cause.Cause(l.Record.Cause).Errorf("transferred, and returned: %s", l.Record.Reason)}, true
	case v.Pin(k.name) == kv.Nobody:
		return End{Kind: Released, Reason: fmt.Errorf("released: %w", kv.ErrNobody)}, true
	}
	k.seen = max(k.seen, v.sent)
	k.known.advance(v.proved)
	// Another client or a restored snapshot may have changed the key's index, on which our next write is conditional.
	k.written = writeID{v.History, l.Index}
	return End{}, false
}

// lost explains why the hold is over, given a key l that is no longer as we wrote it.
func (k *ownedKey) lost(l kv.Lock) End {
	node := k.process.Node()
	// A lock that was taken back from this host names it as Unheard, and counts as stolen too.
	stolen := l.Record.TookFrom == node || (l.Record.Unheard != nil && l.Record.Unheard.Node == node)
	lost := func(how string) End { return End{Kind: LockLost, Reason: fmt.Errorf("%w: %s", ErrLockLost, how)} }
	switch {
	case stolen && l.Record.Session != k.session.id:
		reason := cause.DeadHost.Errorf("taken over by %s: this host did not answer on the wire", l.Record.Node)
		return End{Kind: Taken, Reason: cause.TakenOver.Wrap(reason)}
	case k.transferEnd != nil && l.Session == k.transferEnd.Handover.Session && !followedCrash(l.Record):
		return *k.transferEnd
	case l.Record.State == kv.RecordHandover && l.Record.From == node && l.Session != "" && l.Session != k.session.id:
		return End{Kind: Transferred, Reason: cause.Cause(l.Record.Cause).Errorf("transferred to %s, confirmed late", l.Record.Node), Handover: &l.Record}
	case l.Index == 0:
		return lost("its key was deleted")
	case l.Session == k.session.id:
		// A plain write leaves the session on the key, but the record, and the flag
		// that `consul lock` looks for, are gone.
		return lost("its key was overwritten")
	case l.Session == "":
		end := lost("its key has no session")
		end.Reason = cause.NoSession.Wrap(end.Reason)
		end.Outage = l.Record.Node != "" && k.process.recentOutage() // an expired session leaves the record in the key
		return end
	}
	// With Failover, we may go on serving if the new holder has not bound the address, because that holder waits for us and
	// returns the lock.
	end := lost("session " + l.Session + " holds it")
	terms, _ := k.terms.Get()
	end.Outage = terms.Failover && len(l.Record.Before) > 0 && k.process.recentOutage()
	return end
}

// followedCrash reports whether the holder in a record got the lock because a session had ended, and not by a transfer.
func followedCrash(r kv.Record) bool {
	return r.Moved != nil && r.Moved.Cause == string(cause.DeadProcess)
}

// checkSeen ends the hold if no State has shown the lock for the session's TTL, and otherwise returns when to check
// again. Renewals prove the session, not the lock, so an owner must not serve for ever while only its watch fails. If
// renewals fail too, the hold deadline ends the hold. mayKeep says that the address may be kept through an outage.
func (k *ownedKey) checkSeen(mayKeep bool) (wait time.Duration, end End, over bool) {
	ttl := k.session.ttl
	now := k.process.now()
	switch age := now - k.seen; {
	case age < ttl/2:
		return ttl/2 - age, End{}, false
	case age < ttl:
		// Wake the watch, which may be pausing after an error. Its answer may lack the key, so ask repeatedly.
		k.process.reread.Set()
		return min(ttl/8, ttl-age), End{}, false
	case k.session.renewalsFail(now, age), mayKeep && k.process.recentOutage():
		// The hold continues although the key was not seen. If renewals fail too, the hold deadline ends it. A host that may keep
		// the address through an outage need not see its key, because it stops when the next owner asks it to.
		return time.Second, End{}, false
	}
	return 0, End{Kind: LockLost, Reason: cause.Outage.Errorf("%w: its key was not seen for %s", ErrLockLost, ttl), Outage: k.process.recentOutage()}, true
}

// rewrite writes record until Consul has confirmed it, the lock is lost or ctx ends. The write is conditional on the
// one before, so a late request of an earlier hold can neither pass for it nor change it.
func (k *ownedKey) rewrite(ctx context.Context, record kv.Record, written writeID, failures *failurelog.Log) writeResult {
	var pause consul.Backoff
	for ctx.Err() == nil {
		sent := k.process.now()
		index, err := k.process.commit(ctx, k.process.moveLock(k.name, written.index, "", k.session.id, record)...)
		if err == nil {
			failures.Record(nil)
			return writeResult{sent: sent, index: index, record: &record}
		}
		if ctx.Err() != nil {
			break
		}
		if !errors.Is(err, consul.ErrUnsent) {
			// The failed write may have been committed all the same, or refused for a reason other than a changed key. Read the
			// key to find out.
			if result, known := k.readBack(ctx, record, written); known {
				failures.Record(nil)
				return result
			}
		}
		failures.Record(err)
		pause.WaitInStep(ctx)
	}
	return writeResult{}
}

// readBack finds out by a consistent read what became of a write of record. It returns false if the key is unchanged or
// Consul does not answer.
func (k *ownedKey) readBack(ctx context.Context, record kv.Record, written writeID) (writeResult, bool) {
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	l, sent, err := k.process.readLock(ctx, k.name)
	switch {
	case err != nil:
		return writeResult{}, false
	case l.Session == k.session.id && l.Index == written.index:
		return writeResult{}, false
	case l.Session == k.session.id && l.Record.Same(record):
		return writeResult{sent: sent, index: l.Index, record: &record}, true
	}
	end := k.lost(l)
	return writeResult{end: &end}, true
}

// transfer moves the lock to the session in record, in one Raft commit, and returns the key's new index.
func (k *ownedKey) transfer(ctx context.Context, record kv.Record, written writeID) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, k.process.contenders.transferTime())
	defer cancel()
	return k.process.commit(ctx, k.process.moveLock(k.name, written.index, k.session.id, record.Session, record)...)
}

// takeBack takes the lock from a successor that has shown no sign of life since the handover began. Consul would need
// seconds to notice its death, and no member checks a host that has never owned the address. The lock goes to the
// session in record, if there is one. If the write fails, Consul frees the lock later.
func (k *ownedKey) takeBack(ctx context.Context, v *kv.State, handover, record kv.Record) {
	l := v.Locks[k.name]
	switch {
	// The watch does not show our transfer yet, so make the write conditional on the index that the transfer gave the key. The
	// write then fails if the successor has written the key since.
	case !k.written.shownBy(v):
		l.Index = k.written.index
	case l.Session != handover.Session || !l.Record.Same(handover):
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), takeBackTimeout)
	defer cancel()
	ops := k.process.moveLock(k.name, l.Index, handover.Session, record.Session, record)
	index, err := k.process.commit(ctx, ops...)
	for errors.Is(err, consul.ErrUnsent) && clock.Sleep(ctx, stealRetry) {
		index, err = k.process.commit(ctx, ops...)
	}
	if err != nil {
		k.log.Warn("could not take the lock back", "from", handover.Node, "error", err)
		return
	}
	k.written = writeID{v.History, index}
	k.log.Warn("lock taken back from a successor that does not answer", "node", handover.Node)
}

// release releases the lock with record. It retries until the session is lost or ctx has ended, because a lock without a serving
// owner helps nobody. Consul may keep refusing to release a lost lock, for example for a missing permission. Our renewals would
// then block all other members for ever, so release gives up the session too.
func (k *ownedKey) release(ctx context.Context, record kv.Record, reason error) {
	var pause consul.Backoff
	failures := failurelog.New(k.log, "releasing the lock")
	for began := k.process.now(); ; {
		err := k.releaseOnce(ctx, record)
		if err == nil {
			return
		}
		failures.Record(err)
		refused := errors.Is(err, consul.ErrConflict) || consul.HTTPStatus(err) == http.StatusForbidden
		if refused && errors.Is(reason, ErrLockLost) && k.process.now()-began > refusedLimit {
			k.session.lose(fmt.Errorf("%w: a lost lock could not be released: %w", ErrSessionLost, err))
		}
		if k.session.ctx.Err() != nil || !pause.WaitInStep(ctx) {
			k.process.contenders.giveUpRelease(k.process.now())
			return
		}
	}
}

// releaseOnce makes one attempt to release the lock. The write is conditional on the key's index, because an abandoned request
// may arrive after the lock has become ours again.
func (k *ownedKey) releaseOnce(ctx context.Context, record kv.Record) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	for {
		index, err := k.process.commit(ctx, k.process.moveLock(k.name, k.written.index, k.session.id, "", record)...)
		if err == nil {
			k.written.index = index
			return nil
		}
		if !errors.Is(err, consul.ErrConflict) {
			return err
		}
		l, readErr := k.process.consul.ReadLock(ctx, k.process.keys.Lock(k.name))
		switch {
		case readErr != nil:
			return readErr
		case l.Session != k.session.id:
			return nil // not ours any more
		case l.Index != k.written.index && l.Record.TransferredTo(k.process.Node()):
			return nil // the lock was transferred to us again, and its sender may still serve
		case l.Index == k.written.index:
			return err // refused for another reason, such as a missing permission
		}
		k.written.index = l.Index
	}
}
