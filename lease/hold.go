package lease

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/internal/lib/latest"
	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// Hold is the caller's handle on a lock, from [Contender.Acquire] until [Hold.Release]. All methods except Release are safe for
// concurrent use.
type Hold struct {
	maintainer *maintainer // nil after Release

	// Set before Acquire returns, never changed afterwards.
	acquired  Acquisition
	contender *Contender
	process   *Process
	session   *session
	ctx       context.Context // returned by Context
	cancel    context.CancelFunc

	known  watermark // when the lock was last known to be ours
	silent silentOwners
	keeps  latest.Latest[committedKeep] // returned by Keeps; set by the maintainer
	ended  atomic.Pointer[End]          // nil while the hold goes on

	bound chan struct{} // closed by Bound
	moved *kv.Moved     // how the address came here, for the record; set by Bound before it closes bound
	once  sync.Once     // makes later calls of Bound do nothing
}

// Acquisition is what this process found when it acquired a lock. It does not change during the hold.
type Acquisition struct {
	// Previous is the record that was found when the lock was acquired. If its state is RecordHandover, the owner named in From
	// has transferred the lock, and may serve for some milliseconds more.
	Previous kv.Record
	// Before are the hosts whose kernels may still have the address. An entry without a node is an unknown host.
	Before []kv.Before
	// Vacant says that the address was released some seconds ago, so an unrelated machine may have been given it since. This
	// compares the wall clocks of two hosts, and is only a hint.
	Vacant bool
	// Contested describes a stranger that had the address in the last ten minutes, or is nil if there was none.
	Contested *kv.Contested
	// TookFrom is the node from which the lock was stolen, or empty if it was not stolen. Answered says that Consul answered the
	// steal itself. It is false if the answer was lost, and a later read showed that the steal had worked.
	TookFrom string
	Answered bool
	// Committed is how long the write that acquired the lock took. It is 0 if the lock was transferred to this process, or
	// adopted.
	Committed time.Duration
	// Inherited says that the lock was adopted from this machine's previous process: see [Inheritance]. Continued says that the
	// takeover of that process was complete, so the caller may go on serving an address that is still bound. With Inherited but
	// not Continued, the caller must release the lock without serving.
	Inherited, Continued bool
	// Busy, with Inherited, says that the previous process kept the lock despite a warning: see [Fitness].Busy.
	Busy bool
}

// Acquired returns what this process found when it acquired the lock.
func (h *Hold) Acquired() Acquisition { return h.acquired }

// Context returns a context that ends when the caller has to stop serving. [Hold.Ended] then says why. The end of the context of
// Acquire does not end it at once, because the lock is first transferred to a successor.
func (h *Hold) Context() context.Context { return h.ctx }

// Bound reports that the address is bound here and nowhere else, so the lock can be transferred from now on. The record
// publishes took as the duration of the takeover. Later calls do nothing.
func (h *Hold) Bound(took time.Duration) {
	h.once.Do(func() {
		h.moved = h.acquired.Previous.MovedFrom(h.acquired.TookFrom, took)
		if h.acquired.Continued {
			h.moved = h.acquired.Previous.Moved
		}
		close(h.bound)
	})
}

func (h *Hold) isBound() bool {
	select {
	case <-h.bound:
		return true
	default:
		return false
	}
}

// Ended returns what ended the hold. Call it after [Hold.Context] has ended.
func (h *Hold) Ended() End {
	if end := h.ended.Load(); end != nil {
		return *end
	}
	return End{}
}

// Release ends the hold, and returns how it has ended. The caller must have unbound the address and undone everything else
// by now. If it could not, result says so, and the record makes the next owner prove that the address is free.
//
// A lock that is still held is transferred if the caller has stepped down cleanly, and otherwise released with a record that gives
// the reason. A failed release is retried until the session or the context of Acquire ends.
//
// Call Release exactly once, even if the lock is lost. A second call panics. The other methods still work afterwards.
func (h *Hold) Release(result Result) End {
	m := h.maintainer
	if m == nil {
		panic("lease: a hold was released twice")
	}
	h.maintainer = nil
	end := m.end(result)
	h.contender.endHold(m)
	return end
}

// finish ends the hold, unless it has ended already.
func (h *Hold) finish(end End) {
	if end.Kind == LockLost || end.Kind == SessionLost {
		now, _ := h.process.readClock() // reading the clock detects a pause that has only just ended
		end.Paused = now < time.Duration(h.session.blamePauseUntil.Load())
	}
	h.ended.CompareAndSwap(nil, &end)
	h.cancel()
}

// Now reads the clock of the hold deadline, CLOCK_BOOTTIME. Unlike Go's monotonic clock it counts a suspend.
func (h *Hold) Now() time.Duration { return h.process.now() }

// Remaining is the time until the hold deadline, which only answered renewals move. Zero or less means that nothing
// may be held any more, even if [Hold.Context] has not ended yet.
func (h *Hold) Remaining() time.Duration { return h.session.deadline() - h.process.now() }

// Certain reports whether this process has run without a pause of more than 1.25 s since the lock was last known to be ours.
// After a longer pause, the process's TTL check in Consul may have expired, and another process may have the lock. The Process
// then asks Consul by itself, so that either CertainChanged fires or the hold ends.
func (h *Hold) Certain() bool {
	known, _ := h.known.Get()
	_, gap := h.process.readClock()
	return known >= gap
}

// CertainChanged returns a channel that closes when Consul next confirms the lock.
func (h *Hold) CertainChanged() <-chan struct{} {
	_, changed := h.known.Get()
	return changed
}

// Confirm returns nil once the lock is certain and was known to be ours at the time since, or later. If it must ask
// Consul, one answer usually serves all locks. The error is the cause of ctx, or of the hold's end.
func (h *Hold) Confirm(ctx context.Context, since time.Duration) error {
	h.confirmByKey(ctx, since)
	for {
		known, changed := h.known.Get()
		_, gap := h.process.readClock()
		switch {
		case h.ctx.Err() != nil:
			return context.Cause(h.ctx)
		case known >= max(gap, since):
			return nil
		}
		h.process.askLeader(max(gap, since))
		select {
		case <-changed:
		case <-h.ctx.Done():
			return context.Cause(h.ctx)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// manyKeys is the number of keys in Consul from which a read of all keys takes so long that its result is stale on arrival.
const manyKeys = 2000

// confirmByKey confirms a lock by checking only its key, if Consul has at least manyKeys keys. It does so only for a lock that
// was transferred to this process and whose address is not bound yet. The checks of many locks share a transaction. After a pause
// of this process or any failure, Confirm reads all keys as usual.
//
// In the benchmark's planned stop with 5,000 addresses, this cuts a client's longest gap from over 3 s to 1 s.
func (h *Hold) confirmByKey(ctx context.Context, since time.Duration) {
	p := h.process
	v, _ := p.latest.Get()
	arriving := h.acquired.Previous.State == kv.RecordHandover && !h.isBound()
	if known, _ := h.known.Get(); known >= since || !arriving || v.State == nil || v.Count < manyKeys || !h.Certain() {
		return
	}
	sent := p.now()
	if _, err := p.commit(ctx, consul.HeldBy(p.keys.Lock(h.contender.lock.Name), h.session.id)); err == nil {
		h.known.advance(sent)
	}
}

// ConfirmIfBlind returns nil once the lock is certain, and was known to be ours after the latest failure of the watch. A failed
// watch may have hidden the loss of the lock. While the watch works, no request is sent. The errors are those of [Hold.Confirm].
func (h *Hold) ConfirmIfBlind(ctx context.Context) error {
	return h.Confirm(ctx, h.process.contact.getOutage().watchFailed)
}

// Outage reports whether Consul does not answer this process at present.
func (h *Hold) Outage() bool {
	failing, _ := h.process.Outage()
	return failing
}

// committedKeep is a value of [kv.Record].Keep, and the write that has committed it.
type committedKeep struct {
	nonce string
	write writeID
}

// Keeps returns this hold's nonce in [kv.Record].Keep once Consul has committed it, and until then an empty string. The address
// may be kept through an outage only with a committed nonce, because the nonce warns the next owner that this host may still
// serve.
func (h *Hold) Keeps() string {
	keep, _ := h.keeps.Get()
	return keep.nonce
}

// ShowsKeeps reports whether s is new enough to show the record with the nonce of [Hold.Keeps]. An outage may begin before the
// watch has shown that record.
func (h *Hold) ShowsKeeps(s *kv.State) bool {
	keep, _ := h.keeps.Get()
	return s != nil && keep.write.shownBy(s)
}

// Tolerated reports that a stranger with this MAC has claimed the address, and that the hold continues. For ten
// minutes the record that ends the hold names the stranger, so that the next owner probes it.
func (h *Hold) Tolerated(mac string) {
	h.contender.stranger.see(h.encounter(kv.Contested{MAC: mac}, *wallClock()), h.process.now())
}

// encounter completes the report of a stranger with the node that has seen the stranger, and with the times of the first and the
// latest encounter.
func (h *Hold) encounter(c kv.Contested, now time.Time) *kv.Contested {
	c.By = h.process.Node()
	c.Since = now
	c.At = now
	if h.acquired.Contested != nil && h.acquired.Contested.MAC == c.MAC {
		c.Since = h.acquired.Contested.Since
	}
	return &c
}

// Silent reports previous owners that answered no probe, and whose kernels may have the address for the duration lasts. The
// records name these owners as silent for that duration, and afterwards as [kv.Before].Lapsed. Call it before [Hold.Bound].
func (h *Hold) Silent(owners []kv.Before, lasts time.Duration) { h.silent.set(owners, lasts) }

// StillSilent returns those of the owners given to [Hold.Silent] that may still have the address.
func (h *Hold) StillSilent() []kv.Before {
	silent, _ := h.silent.get()
	return silent.Silent
}

// Result tells [Hold.Release] how the caller has stopped serving. The zero Result says that the hold's context has ended,
// and that the caller has undone everything.
type Result struct {
	// Reason is why the caller steps down. It is nil if the context of the hold has ended.
	Reason error
	// Unclean says that this host may still use the address, so the next owner needs a proof of release.
	Unclean bool
	// Contested says that a stranger answers for the address. Set only MAC and Tries.
	Contested *kv.Contested
	// SuccessorSilent says that the host to which the lock was transferred does not answer. If the successor has not written the
	// record either, the lock is taken back.
	SuccessorSilent bool
}

func (r Result) clean() bool { return !r.Unclean && r.Contested == nil }

// End is how a hold ended.
type End struct {
	Kind EndKind
	// Reason explains the end. With LockLost it wraps ErrLockLost, and with SessionLost it wraps ErrSessionLost. With
	// SteppedDown it is [Result].Reason, and with Stopped the cause of the context of Acquire.
	Reason error
	// Outage, with LockLost or SessionLost, says that Consul has recently failed to answer. In [Hold.Ended] it also says that
	// Consul has shown no other holder. With [Settings].Failover, Outage is also set if the other holder has not bound the
	// address yet.
	Outage bool
	// Paused, with LockLost or SessionLost in [Hold.Ended], says that this process was just paused for long enough to let its TTL
	// check expire, which ends the session. The process learns of the expiry late, so Paused is set even if Consul has confirmed
	// the lock after the pause.
	Paused bool
	// Handover, with Transferred, is the record for the successor. It is nil if that record is unknown, or if the lock has come
	// back. If the record has At, the lock is transferred only in [Hold.Release].
	Handover *kv.Record

	deferred error // the reason of a transfer that is still to be committed: see deferTransfer
}

// EndKind says what ended a hold.
type EndKind int

// The kinds of ends.
const (
	Stopped     EndKind = iota // the context of Acquire ended
	Transferred                // the lock was transferred to a successor
	Released                   // an operator requested the release, or pinned the lock to nobody
	SteppedDown                // the caller released the lock while the hold went on
	LockLost                   // the lock is lost, the session is not
	SessionLost                // the session is lost, and all locks with it
	Taken                      // another member stole the lock, because this host did not answer on the wire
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

// transferredBy is the end of a hold whose lock was transferred with this record.
func transferredBy(record kv.Record, reason error) End {
	return End{Kind: Transferred, Reason: fmt.Errorf("transferred to %s: %w", record.Node, reason), Handover: &record}
}

// deferTransfer is the end of a hold whose lock is transferred only in [Hold.Release], after the caller has unbound the address.
func deferTransfer(record kv.Record, reason error) End {
	end := transferredBy(record, reason)
	end.Handover.At = wallClock()
	end.deferred = reason
	return end
}

// maxKeepers limits how many silent keepers a record names. A keeper has no deadline after which it could be left out, so dead
// hosts would pile up in the record.
const maxKeepers = 4

// silentOwners are the previous owners that did not answer when this process bound the address. It is safe for
// concurrent use.
type silentOwners struct {
	process *Process
	began   uint64 // the index of the State in which the lock was acquired

	mu     sync.Mutex // guards all following fields
	owners kv.PreviousOwners
	since  time.Duration // when the owners were found silent, on the Process's clock
	lasts  time.Duration // how long their kernels keep an address that no process refreshes
}

func (s *silentOwners) set(owners []kv.Before, lasts time.Duration) {
	now := s.process.now()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.owners = kv.PreviousOwners{Silent: owners}.Without(s.process.Node())
	s.since = now
	s.lasts = lasts
}

// get returns the silent owners that may still have the address, and after what time to call get again, or 0 if time alone
// changes nothing. Once the address's lifetime has passed, only a host whose agent still runs can have the address. That agent
// stops serving when it reaches Consul again, or else at the end of its session's TTL. A keeper serves beyond the TTL.
func (s *silentOwners) get() (_ kv.PreviousOwners, again time.Duration) {
	now := s.process.now()
	v, _ := s.process.latest.Get()
	s.mu.Lock()
	defer s.mu.Unlock()
	age := now - s.since
	if age < s.lasts {
		return s.owners, s.lasts - age
	}
	var running []kv.Before
	keepers := 0
	for _, b := range s.owners.Silent {
		switch left := b.OwnerTTL(s.process.cfg.SessionTTL) - age; {
		case b.Node == "", s.rejoined(v.State, b.Node):
			continue
		case b.Keep != "" && keepers < maxKeepers:
			keepers++
		case left > 0:
			again = max(again, left)
		default:
			continue
		}
		b.Lapsed = true
		running = append(running, b)
	}
	s.owners = kv.PreviousOwners{Silent: running}
	return s.owners, again
}

// rejoined reports whether a node has written its member key since this hold began, and so knows that it has lost the lock.
func (s *silentOwners) rejoined(v *kv.State, node string) bool {
	if v == nil {
		return false
	}
	member := v.Unheard(node)
	return member != nil && member.Member > s.began
}
