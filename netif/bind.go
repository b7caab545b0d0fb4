package netif

import (
	"errors"
	"fmt"
	"math"
	"net/netip"
	"sync"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

var (
	// ErrLifetime means that a lifetime is shorter than a second, the kernel's unit,
	// or longer than the kernel can count.
	ErrLifetime = errors.New("lifetime out of range")

	// ErrIPv6Disabled means that the interface takes no IPv6 address (ip-sysctl,
	// disable_ipv6), or has an MTU below 1280 (RFC 8200, section 5).
	ErrIPv6Disabled = errors.New("IPv6 is disabled on the interface, see sysctl net.ipv6.conf.*.disable_ipv6, or its MTU is below 1280")

	// ErrUnbound means that the Address has been unbound.
	ErrUnbound = errors.New("the address has been unbound")
)

// Address is an address that [Host.Bind] has bound.
type Address struct {
	// These do not change.
	host   *Host
	index  int // of the interface
	prefix netip.Prefix
	// noRoute: the kernel must not touch the route of the subnet, which an address of the host's own has
	// brought.
	noRoute  bool
	removals *removals // of its subnet

	refreshing sync.Mutex // held during Refresh and Extend, so that a batch has the address once

	mu      sync.Mutex // guards all following fields; held while a request for it is under way
	unbound bool
	adding  request // the last one
	seconds uint32  // the lifetime in it; 0: there is none yet
	// removalsEnded is removals.ended before the last request that added the address, if it was missing.
	removalsEnded uint64
	removedByUs   bool
}

// Bind adds p to the interface ifindex for a lifetime in whole seconds, rounded
// down. Unless Refresh extends the lifetime, the kernel removes the address within a
// quarter of a second after its end, or within about a second if it has just checked
// the lifetimes of other addresses: its timer checks them at most once a second
// (ADDRCONF_TIMER_FUZZ and ADDRCONF_TIMER_FUZZ_MAX in include/net/addrconf.h).
//
// Bind takes over a leftover of a previous process, which it recognizes by our tag,
// on the same interface, and removes one from any other interface.
//
// The error is a *ForeignError if the host already has the address without our tag,
// on any interface; ErrNoInterface if there is no interface ifindex; ErrIPv6Disabled if
// that takes no IPv6 address; ErrLifetime if the lifetime is out of range.
//
// With the default prefix length, /32 or /128, p is only an address: binding and
// unbinding it affects no other address. A shorter prefix also brings the connected
// route, if the interface has no address of its own in that subnet. But of several
// IPv4 addresses of one subnet on one interface the kernel treats the first as
// primary and the others as secondary. When the first is removed the kernel removes
// the others too, whichever program bound them, unless the sysctl
// net.ipv4.conf.*.promote_secondaries is set (systemd sets it). This package changes
// no sysctl. Watch reports such removals like any other, and Refresh binds our own
// addresses again: see [Address.RemovedByUs]. Give a host its own address before a
// floating one of the same subnet.
func (h *Host) Bind(ifindex int, p netip.Prefix, lifetime time.Duration) (*Address, error) {
	if !p.IsValid() {
		return nil, fmt.Errorf("bind %v: not a valid address", p)
	}
	seconds, err := inSeconds(lifetime)
	if err != nil {
		return nil, fmt.Errorf("bind %s: %w", p, err)
	}
	removals := h.removals.of(ifindex, p)
	a := &Address{host: h, index: ifindex, prefix: p, removals: removals, removalsEnded: removals.ended.Load()}
	b := &bind{address: a, seconds: seconds}
	h.binds.do(b, nil, h.bindAll)
	if b.err != nil {
		return nil, b.err
	}
	return b.address, nil
}

// bind is one call of [Host.Bind].
type bind struct {
	address *Address
	seconds uint32 // its lifetime

	err error // the result, which belongs to the goroutine that binds until the batch is done
}

// bindAll binds different addresses. The kernel lists all that it has once for all of them, at most.
func (h *Host) bindAll(all []*bind) {
	found, err := h.bindings(all)
	var prepared []*bind
	var requests []request
	for _, b := range all {
		a, flags := b.address, 0
		if b.err = err; err == nil {
			flags, b.err = h.prepareBind(a.index, a.prefix, found[a.prefix.Addr()])
		}
		if b.err == nil {
			a.noRoute = a.sharesRoute(found)
			prepared = append(prepared, b)
			requests = append(requests, a.request(b.seconds, flags))
			h.ours.add(a)
			h.census.add(a.prefix.Addr())
		}
	}
	if len(prepared) == 0 {
		return
	}
	for i, err := range h.commands.execute(requests...) {
		prepared[i].conclude(err)
	}
}

// conclude takes the kernel's answer.
func (b *bind) conclude(err error) {
	a := b.address
	if err == nil {
		return
	}
	a.host.ours.remove(a)
	b.err = bindError(a.index, a.prefix, err)
	if errors.Is(err, errUnanswered) { // the next owner would take the address for free
		b.err = errors.Join(b.err, a.host.remove(a.index, a.prefix))
	}
	if errors.Is(err, unix.EEXIST) { // another program added it after prepareBind
		b.err = a.host.foreign(address{index: a.index, prefix: a.prefix})
	}
}

// bringsRoute reports whether the kernel adds a route of the subnet that ends with the address. That of an
// IPv4 address stays as long as another one needs it.
func (a *Address) bringsRoute() bool { return a.prefix.Addr().Is6() && !a.prefix.IsSingleIP() }

// sharesRoute reports whether the interface has an address of the same subnet that this package did not
// bind. The two would share the route of the subnet, and its lifetime: if the host's own address has one
// too, as with SLAAC, the kernel would remove the route when ours ends.
func (a *Address) sharesRoute(found map[netip.Addr][]address) bool {
	if !a.bringsRoute() {
		return false
	}
	for _, same := range found {
		for _, f := range same {
			if f.index == a.index && !f.floating() && f.subnet == a.prefix.Masked() {
				return true
			}
		}
	}
	return false
}

// bindings lists where this host has the addresses that are to be bound, and perhaps others.
func (h *Host) bindings(all []*bind) (map[netip.Addr][]address, error) {
	found, routes := map[netip.Addr][]address{}, false
	for _, b := range all {
		found[b.address.prefix.Addr()] = nil
		routes = routes || b.address.bringsRoute()
	}
	if !routes && h.census.lacks(all) {
		return found, nil
	}
	listed, err := h.census.take(h.addresses)
	for _, a := range listed {
		if same, wanted := found[a.prefix.Addr()]; wanted || !a.floating() {
			found[a.prefix.Addr()] = append(same, a)
		}
	}
	return found, err
}

// checkBound returns ErrUnbound after Unbind. The caller has locked mu.
func (a *Address) checkBound(activity string) error {
	if a.unbound {
		return fmt.Errorf("%s %s: %w", activity, a.prefix, ErrUnbound)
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
	a.unbound = true
	if err := a.host.remove(a.index, a.prefix); err != nil {
		return err
	}
	a.host.ours.remove(a)
	return nil
}

// request returns the request that adds the address for a number of seconds. The caller has locked mu,
// or alone knows the Address.
func (a *Address) request(seconds uint32, flags int) request {
	if seconds != a.seconds {
		a.seconds, a.adding = seconds, newAddr(a.index, a.prefix, a.host.tag, seconds, flags)
		if a.noRoute {
			// This attribute replaces the flags of the header, which has no room for the second one.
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

// bindError explains what the kernel answered to a request to add p to an interface.
func bindError(index int, p netip.Prefix, err error) error {
	switch {
	case errors.Is(err, unix.ENODEV):
		return fmt.Errorf("bind %s: %w: index %d", p, ErrNoInterface, index)
	// A missing right would be EPERM. EINVAL: the MTU is too small.
	case (errors.Is(err, unix.EACCES) || errors.Is(err, unix.EINVAL)) && p.Addr().Is6():
		return fmt.Errorf("bind %s: %w", p, ErrIPv6Disabled)
	case err != nil:
		return fmt.Errorf("bind %s: %w", p, err)
	}
	return nil
}

func (h *Host) remove(index int, p netip.Prefix) error {
	removals := h.removals.of(index, p)
	removals.begun.Add(1)
	err := h.commands.execute(delAddr(index, p))[0]
	removals.ended.Add(1)
	if errors.Is(err, unix.EADDRNOTAVAIL) && p.Addr().Is6() {
		// It may have another prefix length, which the kernel ignores when it replaces an IPv6 address.
		return h.Remove(index, p.Addr())
	}
	// The address itself, its interface, or IPv6 on the interface is gone.
	for _, gone := range []error{unix.EADDRNOTAVAIL, unix.ENODEV, unix.ENXIO} {
		if errors.Is(err, gone) {
			return nil
		}
	}
	if err != nil {
		return fmt.Errorf("unbind %s: %w", p, err)
	}
	return nil
}
