package binding

import (
	"context"
	"time"
)

// A Permit is the right to have an address in the kernel. [Address.Put] demands one. There are four kinds: [LockPermit],
// [KeepPermit], [BidPermit] and [AdoptionPermit].
type Permit interface {
	// before returns the greatest change that may begin now, and the lifetime that the address may get.
	before() (allowed change, lifetime time.Duration)
	// after reports whether the address may stay, now that the kernel has made a change.
	after(c change) bool
}

// change is what a request does to an address in the kernel. A permit that allows a change also allows the smaller changes.
type change int

const (
	noChange    change = iota
	extension          // the address was bound without interruption
	restoration        // the address may have been away for a moment
	addition           // the address was not bound, or its lifetime had ended
)

// Lock is what a permit needs to know of a lock that this process holds. Package lease implements it.
type Lock interface {
	Now() time.Duration       // reads the clock of the hold deadline
	Remaining() time.Duration // the time until the hold deadline
	Certain() bool            // false from a pause of the process until Consul confirms the lock again
}

// LockPermit is the permit of the lock's holder. While the lock is not certain, this process may have been paused, and another
// host may have taken over. So the holder only extends an address that is still bound, until the lock is certain again.
type LockPermit struct {
	Hold    context.Context // ends with the hold
	Lock    Lock
	DeadMan time.Duration // the longest lifetime that the address may get
	// OutlastsHold lets the lifetime go beyond the hold deadline. Set it only if every later owner probes this host before it binds.
	OutlastsHold bool
	// MayAdd returns false while the lock does not suffice to add the address, for example because a member may stand in.
	MayAdd func() bool
	// AddBy is the latest time at which the kernel may report that it has added the address. With 0 there is no limit.
	AddBy time.Duration
}

func (p LockPermit) before() (change, time.Duration) {
	lifetime := kernelLifetime(p.DeadMan, p.Lock)
	expiring := lifetime < time.Second
	if p.OutlastsHold {
		lifetime = p.DeadMan
	}
	switch {
	case p.Hold.Err() != nil, lifetime < time.Second:
		return noChange, 0
	case expiring, !p.Lock.Certain():
		return extension, lifetime
	case !p.MayAdd():
		return restoration, lifetime
	}
	return addition, lifetime
}

func (p LockPermit) after(c change) bool {
	held := p.Lock.Remaining() > 0
	switch {
	case c == extension:
		return held || p.OutlastsHold
	case !held, !p.Lock.Certain(), p.Hold.Err() != nil:
		return false
	}
	return c == restoration || (p.MayAdd() && (p.AddBy == 0 || p.Lock.Now() <= p.AddBy))
}

// AllowsBind tells a takeover whether a Put could bind the address now. byLock is false if the hold has ended, or the lock is not
// certain or about to expire. allowed is true if MayAdd agrees too.
func (p LockPermit) AllowsBind() (byLock, allowed bool) {
	greatest, _ := p.before()
	return greatest >= restoration, greatest >= addition
}

// DeadlineTooNear reports whether the hold deadline leaves an address less than the shortest lifetime, which is a second.
func DeadlineTooNear(deadMan time.Duration, held Lock) bool {
	return kernelLifetime(deadMan, held) < time.Second
}

// kernelLifetime is the time, in whole seconds, after which the kernel removes the address if this process does not
// refresh it. The lifetime ends before the hold deadline.
func kernelLifetime(deadMan time.Duration, held Lock) time.Duration {
	return min(deadMan, held.Remaining()).Truncate(time.Second)
}

// KeepPermit returns the permit of a keeper, which has no lock. It allows only extensions: if the address has been missing even for a
// moment, another host may have found it free.
func KeepPermit(deadMan time.Duration) Permit { return keepPermit{deadMan} }

type keepPermit struct{ deadMan time.Duration }

func (p keepPermit) before() (change, time.Duration) { return extension, p.deadMan }
func (p keepPermit) after(c change) bool             { return c == extension }

// BidPermit returns the permit of a member that has won a bid. The permit lasts while valid returns true, which is for some
// milliseconds unless another member objects.
func BidPermit(deadMan time.Duration, valid func() bool) Permit { return bidPermit{deadMan, valid} }

type bidPermit struct {
	deadMan time.Duration
	valid   func() bool
}

func (p bidPermit) before() (change, time.Duration) {
	if !p.valid() {
		return noChange, 0
	}
	return addition, p.deadMan
}

func (p bidPermit) after(change) bool { return p.valid() }

// AdoptionPermit returns the permit of a new process that has adopted the lock, for the address that the previous process has left.
// It allows only an extension: if the address has been missing even for a moment, another host may have found it free.
func AdoptionPermit(hold context.Context, lock Lock, deadMan time.Duration) Permit {
	return adoptionPermit{LockPermit{Hold: hold, Lock: lock, DeadMan: deadMan, MayAdd: func() bool { return false }}}
}

type adoptionPermit struct{ lock LockPermit }

func (p adoptionPermit) before() (change, time.Duration) {
	allowed, lifetime := p.lock.before()
	return min(allowed, extension), lifetime
}

func (p adoptionPermit) after(c change) bool { return c == extension && p.lock.after(c) }
