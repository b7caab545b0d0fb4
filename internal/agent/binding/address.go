// Package binding keeps a virtual IP in the kernel, and only while a [Permit] allows that.
//
// [Address.Put] is the only code of the agent that binds an address or extends its lifetime. The compiler guards this rule: a [Binder]
// and a [Leftover] keep the kernel's interfaces private, and no other package can implement a Permit.
//
// The package starts no goroutine. Its times are readings of a clock that counts a suspend of the machine, which the caller supplies.
package binding

import (
	"errors"
	"net/netip"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/consul-vip/consul-vip/netif"
)

// Kernel binds addresses to interfaces. The agent adapts *netif.Host to it.
type Kernel interface {
	Bind(ifindex int, p netip.Prefix, lifetime time.Duration) (KernelAddress, error)
}

// KernelAddress is an address that the kernel has bound. *netif.Address implements it, and describes the methods.
type KernelAddress interface {
	Refresh(lifetime time.Duration) (restored bool, err error) // renews the lifetime, and adds the address if it is missing
	Extend(lifetime time.Duration) (extended bool, err error)  // renews the lifetime, but never adds the address
	RemovedByUs() bool
	Taken() error
	Unbind() error
}

// A Binder makes the addresses of one process. They share the kernel, and the pause in their refreshes that follows each bind
// (see [quietPeriod]). It is safe for concurrent use.
type Binder struct {
	kernel Kernel
	quiet  quietPeriod
}

// NewBinder returns a Binder whose addresses are bound in k.
func NewBinder(k Kernel) *Binder { return &Binder{kernel: k} }

// Address returns an address that is not bound yet. The clock now must count a suspend of the machine. The kernel's own clock does
// not, so it cannot tell whether other hosts may have found the address free.
func (b *Binder) Address(ifindex int, prefix netip.Prefix, now func() time.Duration) *Address {
	return &Address{kernel: b.kernel, ifindex: ifindex, prefix: prefix, now: now, quiet: &b.quiet}
}

// An Address is a virtual IP on one interface of this host, bound or not. It passes from a takeover or a bid to the owner, to a keeper
// and back. One goroutine at a time may use it, but any goroutine may call Now, Expiry and InKernel.
type Address struct {
	kernel  Kernel
	ifindex int
	prefix  netip.Prefix
	now     func() time.Duration
	quiet   *quietPeriod

	bound  KernelAddress // nil while the address is unbound
	expiry atomic.Int64  // see [Address.Expiry]
}

// Put binds the address or extends its lifetime, as far as the permit allows. No other code does either. The process may pause at
// any moment, so Put checks the permit again after the kernel's answer, and unbinds the address unless the permit still covers
// what has happened.
func (a *Address) Put(p Permit) (r Result) {
	began := a.now()
	wasInKernel := a.InKernel()
	allowed, lifetime := p.before()
	until := began + lifetime
	r.call = callFor(allowed, a.Bound(), wasInKernel)
	switch r.call {
	case callNothing:
		return r
	case callUnbind:
		return a.remove(r, LifetimeEnded)
	case callBind:
		var bound KernelAddress
		bound, r.Refused = a.kernel.Bind(a.ifindex, a.prefix, lifetime)
		if r.Refused == nil {
			a.bound = bound
			r.change = addition
		}
	case callExtend:
		var extended bool
		extended, r.Refused = a.bound.Extend(lifetime)
		r.change = extension
		switch {
		case r.Refused == nil && !extended && a.InKernel():
			return a.remove(r, FoundMissing)
		case r.Refused == nil && !extended:
			return a.remove(r, LifetimeEnded)
		case !a.InKernel():
			r.change = restoration
		}
	case callRefresh:
		r.missing, r.Refused = a.bound.Refresh(lifetime)
		r.change = extension
		switch {
		case !a.InKernel():
			r.change = addition
		case isTemporary(r.Refused):
			r = Result{call: r.call, change: restoration, Temporary: r.Refused}
			until = a.Expiry()
		case r.missing:
			r.change = restoration
		}
	}
	switch {
	case r.Refused != nil:
	case p.after(r.change):
		a.expiry.Store(int64(until))
		if r.WasAbsent() {
			a.quiet.schedule(a.now())
		}
	default:
		return a.remove(r, PermitEnded)
	}
	return r
}

// kernelCall is what the kernel is asked to do with an address.
type kernelCall int

const (
	callNothing kernelCall = iota
	callBind
	callRefresh // renews the lifetime, and adds the address if it is missing
	callExtend  // only renews the lifetime
	callUnbind
)

// callFor returns the call that keeps an address served, as far as a permit allows.
func callFor(allowed change, bound, inKernel bool) kernelCall {
	switch {
	case allowed == noChange, !bound && allowed < addition:
		return callNothing
	case !bound:
		return callBind
	case !inKernel && allowed < addition:
		return callUnbind
	case allowed == extension:
		return callExtend
	}
	return callRefresh
}

// isTemporary reports whether the error of a refresh may pass by itself. If memory is short, the refresh may even have worked, and only
// the kernel's reply was lost.
func isTemporary(refused error) bool {
	return errors.Is(refused, unix.ENOBUFS) || errors.Is(refused, unix.ENOMEM) || errors.Is(refused, netif.ErrIPv6Disabled)
}

func (a *Address) remove(r Result, why Removal) Result {
	r.Removal = why
	r.UnbindErr = a.Unbind()
	return r
}

// Unbind removes the address from the kernel. After an error it can be called again.
func (a *Address) Unbind() error {
	a.expiry.Store(0)
	if a.bound == nil {
		return nil
	}
	if err := a.bound.Unbind(); err != nil {
		return err
	}
	a.bound = nil
	return nil
}

// Bound reports whether the address was bound, and has not been unbound since. Its lifetime may have ended meanwhile: see
// [Address.InKernel].
func (a *Address) Bound() bool { return a.bound != nil }

// Now reads the clock of the address.
func (a *Address) Now() time.Duration { return a.now() }

// Expiry returns when the address's lifetime ends, or 0 if the address is not bound.
func (a *Address) Expiry() time.Duration { return time.Duration(a.expiry.Load()) }

// InKernel reports whether the address's lifetime still runs. After a suspend the kernel may have the address for
// longer, although other hosts have found it free.
func (a *Address) InKernel() bool { return a.now() < a.Expiry() }

// Taken returns a *netif.ForeignError if another program of this host has bound the address too. The address must be bound.
func (a *Address) Taken() error { return a.bound.Taken() }

// RemovedByOther reports whether the Put that returned r has restored the address after another program removed it. The kernel also
// removes an address when its lifetime ends, or when this process unbinds another address of its subnet, and neither case counts.
// Call it only if r has no Removal.
func (a *Address) RemovedByOther(r Result) bool {
	return r.missing && r.change == restoration && !a.bound.RemovedByUs()
}

// Adopt continues with a leftover in place of a bind. The lifetime stays as the previous process has set it.
func (a *Address) Adopt(l Leftover) {
	a.bound = l.bound
	a.expiry.Store(int64(l.until))
}

// Result is what [Address.Put] has done.
type Result struct {
	Refused   error   // the error with which the kernel has refused the request
	Temporary error   // an error of a refresh that may pass by itself; the previous lifetime still runs
	Removal   Removal // why Put has unbound the address, if it has
	UnbindErr error   // why the unbind of a Removal has failed

	call    kernelCall
	change  change // the greatest change that the call may have made
	missing bool   // a refresh found the address missing, and added it
}

// Added reports whether Put may have added an address that was unbound, or whose lifetime had ended. Another host may have found
// the address free before the Put.
func (r Result) Added() bool { return r.change == addition }

// Extended reports whether Put has renewed the lifetime by a request that cannot add the address, and the address stays bound.
func (r Result) Extended() bool {
	return r.call == callExtend && r.Refused == nil && r.Removal == NotRemoved
}

// WasAbsent reports whether the kernel lacked the address before the Put, so that clients and hooks may need to learn of it again.
func (r Result) WasAbsent() bool { return r.missing || r.call == callBind }

// Removal is why [Address.Put] has unbound an address.
type Removal int

// The reasons for a removal.
const (
	NotRemoved    Removal = iota
	LifetimeEnded         // the lifetime has ended, and the permit does not allow adding the address
	FoundMissing          // the kernel did not have the address, and the permit allows only an extension
	PermitEnded           // the permit ended while the kernel was at work
)

// A Leftover is an address that the previous process has left in the kernel. Its lifetime can be extended only after [Address.Adopt].
type Leftover struct {
	bound KernelAddress
	until time.Duration
}

// NewLeftover returns the leftover for a bound address whose lifetime lasts at least until the given time.
func NewLeftover(bound KernelAddress, until time.Duration) Leftover {
	return Leftover{bound: bound, until: until}
}

// Until returns the time up to which the address stays in the kernel for certain.
func (l Leftover) Until() time.Duration { return l.until }

// GoneBy returns when the address has expired for certain. The kernel rounds lifetimes, and acts up to a second late.
func (l Leftover) GoneBy() time.Duration { return l.until + 2*time.Second }

// Unbind removes a leftover that no [Address] has adopted from the kernel.
func (l Leftover) Unbind() error { return l.bound.Unbind() }
