package vip

import (
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/config"
)

// Address is an address while it is bound: *netif.Address.
type Address interface {
	Refresh(lifetime time.Duration) (restored bool, err error) // adds the address if it is missing
	Extend(lifetime time.Duration) (extended bool, err error)  // never adds it
	RemovedByUs() bool                                         // why the last Refresh may have had to add it
	Taken() error
	Unbind() error
}

// binding holds an address in the kernel. A takeover creates it, and it passes from the owner to a keeper and back.
// One goroutine at a time serves it, and any may read its expiry.
type binding struct {
	now     func() time.Duration // the clock of the hold, which counts a suspend; the kernel's does not
	address Address              // nil while it is unbound
	until   atomic.Int64
}

// expiry returns when the lifetime ends, or 0 if the address is not bound.
func (b *binding) expiry() time.Duration { return time.Duration(b.until.Load()) }

func (b *binding) setExpiry(at time.Duration) { b.until.Store(int64(at)) }

// inKernel reports whether the kernel has the address. After a suspend it may have it for longer, although others
// have found it free.
func (b *binding) inKernel() bool { return b.now() < b.expiry() }

// extend extends the lifetime, and never adds the address. If the previous lifetime has ended meanwhile, the expiry
// stays in the past.
func (b *binding) extend(lifetime time.Duration) (extended bool, err error) {
	began := b.now()
	extended, err = b.address.Extend(lifetime)
	if extended && b.inKernel() {
		b.setExpiry(began + lifetime)
	}
	return extended, err
}

// unbind removes the address from the kernel. After an error it can be called again.
func (b *binding) unbind() error {
	b.setExpiry(0)
	if b.address == nil {
		return nil
	}
	if err := b.address.Unbind(); err != nil {
		return err
	}
	b.address = nil
	return nil
}

// kernelLifetime is the time, in whole seconds, after which the kernel removes the
// address if this process does not refresh it. It ends before the hold deadline.
func kernelLifetime(cfg *config.VIP, held hold) time.Duration {
	return min(cfg.DeadMan, held.Remaining()).Truncate(time.Second)
}
