package netif

import (
	"fmt"
	"math"
	"net/netip"
	"sync"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// Address is an address that [Host.Bind] has bound.
type Address struct {
	// The fields of this group do not change once Bind has returned.
	host   *Host
	index  int // of the interface
	prefix netip.Prefix
	// noRoute sets IFA_F_NOPREFIXROUTE, because the subnet's route belongs to one of the host's own
	// addresses.
	noRoute  bool
	removals *removals // counts the Host's removals of addresses in the same subnet

	refreshing sync.Mutex // held during Refresh and Extend, so that the address is in one batch at a time

	mu      sync.Mutex // guards all following fields; held during each netlink request
	unbound bool
	counted bool    // the address is included in the count Host.bound
	adding  request // the last RTM_NEWADDR request, which is reused while the lifetime is the same
	seconds uint32  // the lifetime that the cached request sets; 0 before the first request
	// removalsEnded is how many of the Host's removals of addresses in this subnet had ended before the last Bind or Refresh. If
	// more removals than that have begun by the next Refresh, the kernel may have removed this address along with one of them.
	removalsEnded uint64
	removedByUs   bool
}

// Refresh makes the address expire after lifetime, counted from now and rounded down to whole seconds. It reports restored if
// the address had been removed or had expired, and Refresh has bound it again. The error is ErrLifetime if the lifetime is out
// of range, and nothing has changed; ErrUnbound after Unbind; ErrNoInterface if the interface is gone.
//
// If the Host has bound other addresses too, Refresh waits a millisecond so that concurrent calls share one write.
//
// Refresh does not check whose address it extends. If another program has bound the
// same address without a lifetime, Refresh gives it our tag and a lifetime. Watch
// reports that program's request as AddressForeign, and the caller must act on it.
func (a *Address) Refresh(lifetime time.Duration) (restored bool, err error) {
	return a.renew(lifetime, &a.host.refreshes, refreshAll)
}

// Extend is Refresh for an address that must not be added: if the address is missing, Extend reports false and changes nothing.
// The kernel has no request that only extends, so Extend first lists the host's addresses. If the address is removed between
// that list and the write, Extend does add it again.
func (a *Address) Extend(lifetime time.Duration) (extended bool, err error) {
	missing, err := a.renew(lifetime, &a.host.extensions, extendAll)
	return !missing && err == nil, err
}

// renew adds a change of the lifetime to the next batch of b, and waits until run has processed that batch. A batch locks the
// mutex mu of all its addresses. This cannot deadlock, because the mutex refreshing keeps an address in one batch at a time,
// and every other caller locks the mu of only one address.
func (a *Address) renew(lifetime time.Duration, b *batcher[*refresh], run func([]*refresh)) (missing bool, err error) {
	seconds, err := inSeconds(lifetime)
	if err != nil {
		return false, fmt.Errorf("refresh %s: %w", a.prefix, err)
	}
	a.refreshing.Lock()
	defer a.refreshing.Unlock()
	r := &refresh{address: a, seconds: seconds}
	b.do(r, a.host.gatherRefreshes, run)
	return r.missing, r.err
}

// RemovedByUs reports whether this Host may itself have caused the address to be missing at the last Refresh,
// by removing another address of the same subnet.
func (a *Address) RemovedByUs() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.removedByUs
}

// Taken checks whether another program of this host has bound the address. It returns a *ForeignError if so, nil if not, and
// another error if the host's addresses cannot be listed. This package always binds with a lifetime, so a permanent address is
// another program's.
func (a *Address) Taken() error {
	found, err := a.host.bindingsOf(a.prefix.Addr())
	if err != nil {
		return err
	}
	for _, f := range found {
		if f.permanent && f.visibleOn(a.index) {
			return a.host.foreign(f)
		}
	}
	return nil
}

// Unbind removes the address from the kernel. It returns nil if the address is
// already gone. As soon as Unbind has started, no Refresh or Extend binds the address again.
// After an error it may be called again.
//
// Unbind is a single request. It also removes the same address on the same
// interface if another program has bound it since, because a moment later another
// host may own it.
func (a *Address) Unbind() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.counted {
		a.host.bound.Add(-1)
	}
	a.unbound = true
	a.counted = false
	return a.host.remove(a.index, a.prefix)
}

// checkBound returns ErrUnbound after Unbind. The caller has locked mu.
func (a *Address) checkBound(activity string) error {
	if a.unbound {
		return fmt.Errorf("%s %s: %w", activity, a.prefix, ErrUnbound)
	}
	return nil
}

// request returns the request that adds the address for a number of seconds. The caller holds mu,
// or has not shared the Address yet.
func (a *Address) request(seconds uint32, flags int) request {
	if seconds != a.seconds {
		a.seconds = seconds
		a.adding = newAddr(a.index, a.prefix, a.host.tagAttr, seconds, flags)
		if a.noRoute {
			// The flags in the message's header have only 8 bits, so IFA_F_NOPREFIXROUTE needs the attribute IFA_FLAGS. The
			// attribute replaces all flags of the header, so it repeats IFA_F_NODAD.
			a.adding.add(nl.NewRtAttr(unix.IFA_FLAGS, nl.Uint32Attr(unix.IFA_F_NODAD|unix.IFA_F_NOPREFIXROUTE)))
		}
	}
	a.adding.flags = flags
	return a.adding
}

// inSeconds returns a lifetime in the kernel's unit.
func inSeconds(lifetime time.Duration) (uint32, error) {
	seconds := int64(lifetime / time.Second)
	// The kernel reads the largest number as "no lifetime".
	if seconds < 1 || seconds >= math.MaxUint32 {
		return 0, fmt.Errorf("%w: %v", ErrLifetime, lifetime)
	}
	return uint32(seconds), nil
}
