package lease

import (
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/internal/lib/latest"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// ownedKey is the key of a held lock, as this process has last written or seen it. It belongs to the hold.
type ownedKey struct {
	process *Process
	session *session
	name    string
	log     hclog.Logger
	known   *watermark             // of the Hold
	terms   *latest.Latest[*Terms] // of the Contender

	written  writeID       // the write on which the next one is conditional
	seen     time.Duration // when the query was sent that last showed the lock as ours
	underWay *End          // set during a transfer, whose success the watch may show before Consul answers the write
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
	stolen := l.Record.TookFrom == node || (l.Record.Unheard != nil && l.Record.Unheard.Node == node) // or taken back
	lost := func(how string) End { return End{Kind: LockLost, Reason: fmt.Errorf("%w: %s", ErrLockLost, how)} }
	switch {
	case stolen && l.Record.Session != k.session.id:
		reason := cause.DeadHost.Errorf("taken over by %s: this host did not answer on the wire", l.Record.Node)
		return End{Kind: Taken, Reason: cause.TakenOver.Wrap(reason)}
	case k.underWay != nil && l.Session == k.underWay.Handover.Session && !followedCrash(l.Record):
		return *k.underWay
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
	// With Failover, we may go on serving if the new holder has not bound the address: it waits for us, and returns the lock.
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
	ttl, now := k.session.ttl, k.process.now()
	switch age := now - k.seen; {
	case age < ttl/2:
		return ttl/2 - age, End{}, false
	case age < ttl:
		// The watch may be pausing after an error. An answer may also lack the key, so ask repeatedly.
		k.process.reread.Set()
		return min(ttl/8, ttl-age), End{}, false
	case k.session.renewalsFail(now, age), mayKeep && k.process.recentOutage(): // a keeper stops when the next owner asks it to
		return time.Second, End{}, false
	}
	return 0, End{Kind: LockLost, Reason: cause.Outage.Errorf("%w: its key was not seen for %s", ErrLockLost, ttl), Outage: k.process.recentOutage()}, true
}
