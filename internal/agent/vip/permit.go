package vip

import (
	"context"
	"time"
)

// change is what a request does to an address in the kernel. A permit that allows one also allows the smaller ones.
type change int

const (
	noChange    change = iota
	extension          // the address was bound without interruption
	restoration        // the address may have been away for a moment
	addition           // it was not bound, or its lifetime had ended
)

// A permit is the right to have an address in the kernel. [binding.put] demands one.
type permit interface {
	// before returns the greatest change that may begin now, and the lifetime that the address may get.
	before() (allowed change, lifetime time.Duration)
	// after reports whether the address may stay, now that the kernel has made a change.
	after(c change) bool
}

// lockPermit is the permit of the lock's holder. While the lock is not certain, this process may have been paused, and another
// host may have taken over. So the holder then only extends an address that is still bound.
type lockPermit struct {
	ctx     context.Context // ends with the hold
	lock    heldLock
	deadMan time.Duration
	// outlastsHold lets the lifetime go beyond the hold deadline, because every later owner probes this host.
	outlastsHold bool
	// mayAdd is false while the lock does not suffice to add the address, for example because a member may stand in.
	mayAdd func() bool
	addBy  time.Duration // when the kernel must have added the address; 0: at any time
}

func (p lockPermit) before() (change, time.Duration) {
	lifetime := kernelLifetime(p.deadMan, p.lock)
	expiring := lifetime < time.Second
	if p.outlastsHold {
		lifetime = p.deadMan
	}
	switch {
	case p.ctx.Err() != nil, lifetime < time.Second:
		return noChange, 0
	case expiring, !p.lock.Certain():
		return extension, lifetime
	case !p.mayAdd():
		return restoration, lifetime
	}
	return addition, lifetime
}

func (p lockPermit) after(c change) bool {
	held := p.lock.Remaining() > 0
	switch {
	case c == extension:
		return held || p.outlastsHold
	case !held, !p.lock.Certain(), p.ctx.Err() != nil:
		return false
	}
	return c == restoration || (p.mayAdd() && (p.addBy == 0 || p.lock.Now() <= p.addBy))
}

// kernelLifetime is the time, in whole seconds, after which the kernel removes the address if this process does not
// refresh it. It ends before the hold deadline.
func kernelLifetime(deadMan time.Duration, held heldLock) time.Duration {
	return min(deadMan, held.Remaining()).Truncate(time.Second)
}

// keepPermit is the permit of a keeper, which has no lock. It allows only extensions: if the address has been missing even for a
// moment, another host may have found it free.
type keepPermit struct{ deadMan time.Duration }

func (p keepPermit) before() (change, time.Duration) { return extension, p.deadMan }
func (p keepPermit) after(c change) bool             { return c == extension }

// bidPermit is the permit of a member that has won a bid. It lasts some milliseconds, unless another member objects.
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

// adoptionPermit is the permit of a new process for the address of the previous one. It allows only an extension, for the same
// reason as [keepPermit].
type adoptionPermit struct{ lock lockPermit }

func (p adoptionPermit) before() (change, time.Duration) {
	allowed, lifetime := p.lock.before()
	return min(allowed, extension), lifetime
}

func (p adoptionPermit) after(c change) bool { return c == extension && p.lock.after(c) }
