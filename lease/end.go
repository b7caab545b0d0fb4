package lease

import (
	"fmt"

	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// The Reason of an [End] of the kinds LockLost and SessionLost wraps one of these errors.
var (
	// ErrLockLost means that the session lives but no longer has the lock: another
	// client deleted, overwrote or unlocked the key, or the key could not be seen any
	// more.
	ErrLockLost = cause.RemovedLock.Errorf("lock lost")
	// ErrSessionLost means that the session was destroyed or expired, or that its
	// hold deadline passed without a renewal. Every lock is lost with it.
	ErrSessionLost = cause.RemovedLock.Errorf("session lost")
)

// EndKind says what ended a hold.
type EndKind int

// The kinds of ends.
const (
	Stopped     EndKind = iota // the context of Acquire ended
	Transferred                // the lock is a successor's, as intended
	Released                   // an operator requested it, or pinned the lock to nobody
	SteppedDown                // the function ended by itself
	LockLost                   // the lock is lost, the session is not
	SessionLost                // the session is lost, and all locks with it
	Taken                      // another member stole the lock, because this host did not answer on the wire
)

// End is how a hold ended.
type End struct {
	Kind EndKind
	// Reason explains the end. It wraps ErrLockLost or ErrSessionLost for those kinds. It is [Result].Reason with SteppedDown,
	// and the cause of the context with Stopped.
	Reason error
	// Outage, with LockLost or SessionLost, says that Consul has recently failed to answer. In [Hold.Ended] it also says that
	// Consul has shown no other holder. With [Settings].Failover, a holder that has not bound the address does not count.
	Outage bool
	// Paused, with LockLost or SessionLost in [Hold.Ended], says that this process was just paused for long enough to let its
	// check expire. The expiry shows late, so this is set even if Consul has confirmed the lock after the pause.
	Paused bool
	// Handover, with Transferred, is the record for the successor; nil if it is unknown or the lock has come back. If
	// it has At, the lock is transferred only after the function has returned.
	Handover *kv.Record

	deferred error // the reason of a transfer that is still to be committed: see deferTransfer
}

// transferredBy is the end of a hold whose lock was transferred with this record.
func transferredBy(record kv.Record, reason error) End {
	return End{Kind: Transferred, Reason: fmt.Errorf("transferred to %s: %w", record.Node, reason), Handover: &record}
}

// deferTransfer is the end of a hold whose lock is transferred only after its function has returned.
func deferTransfer(record kv.Record, reason error) End {
	end := transferredBy(record, reason)
	end.Handover.At, end.deferred = wallClock(), reason
	return end
}

// Result tells [Hold.Release] how the caller has stopped serving. The zero Result says that the hold's context has ended,
// and that the caller has undone everything.
type Result struct {
	// Reason is why the function ended by itself; nil: its context ended.
	Reason error
	// Unclean: this host may still use the address. The next owner needs a proof of release.
	Unclean bool
	// Contested: another machine, not a member, answers for the address. Set only MAC and Tries.
	Contested *kv.Contested
	// SuccessorSilent: the host to which the lock was transferred does not answer. If its process has
	// not written the record either, the lock is taken back.
	SuccessorSilent bool
}

func (r Result) clean() bool { return !r.Unclean && r.Contested == nil }
