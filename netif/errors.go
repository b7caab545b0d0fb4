package netif

import (
	"errors"
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"
)

var (
	// ErrNoInterface means that no interface matches, or that the interface does not
	// exist any more.
	ErrNoInterface = errors.New("no such interface")

	// ErrAmbiguous means that more than one interface matches.
	ErrAmbiguous = errors.New("more than one interface fits")

	// ErrLifetime means that a lifetime is shorter than a second, the kernel's unit,
	// or longer than the kernel can count.
	ErrLifetime = errors.New("lifetime out of range")

	// ErrIPv6Disabled means that the interface takes no IPv6 address (ip-sysctl,
	// disable_ipv6), or has an MTU below 1280 (RFC 8200, section 5).
	ErrIPv6Disabled = errors.New("IPv6 is disabled on the interface, see sysctl net.ipv6.conf.*.disable_ipv6, or its MTU is below 1280")

	// ErrUnbound means that the Address has been unbound.
	ErrUnbound = errors.New("the address has been unbound")
)

// ErrForeign means that another program has bound the address on this host. The
// error itself is a [*ForeignError].
var ErrForeign = errors.New("the address is bound by another program")

// ForeignError describes an address that this host has without our tag. It wraps
// ErrForeign.
type ForeignError struct {
	Addr      netip.Addr
	Interface string // name of the interface that has the address
}

// Error names the address and the interface.
func (e *ForeignError) Error() string {
	return fmt.Sprintf("%s is already bound to %s by another program", e.Addr, e.Interface)
}

// Unwrap returns ErrForeign.
func (e *ForeignError) Unwrap() error { return ErrForeign }

// bindError translates the kernel's reply to RTM_NEWADDR.
func bindError(index int, p netip.Prefix, err error) error {
	switch {
	case errors.Is(err, unix.ENODEV):
		return fmt.Errorf("bind %s: %w: index %d", p, ErrNoInterface, index)
	// A missing capability would be EPERM. EINVAL means that the MTU is too small.
	case (errors.Is(err, unix.EACCES) || errors.Is(err, unix.EINVAL)) && p.Addr().Is6():
		return fmt.Errorf("bind %s: %w", p, ErrIPv6Disabled)
	case err != nil:
		return fmt.Errorf("bind %s: %w", p, err)
	}
	return nil
}
