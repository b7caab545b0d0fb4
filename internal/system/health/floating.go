package health

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"syscall"
)

// Dial opens a connection, as [net.Dialer.DialContext] does.
type Dial func(ctx context.Context, network, address string) (net.Conn, error)

// Floating reports whether an address is a virtual IP. It must be safe for concurrent use.
type Floating func(netip.Addr) bool

// Dial connects to any address but a virtual IP. If a check's name resolved to one, all hosts would test the owner.
// It still tries the name's other addresses, because the host's own name can resolve to all that the host has.
func (floating Floating) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	d := net.Dialer{Control: func(_, address string, _ syscall.RawConn) error {
		to, err := netip.ParseAddrPort(address)
		if addr := to.Addr().Unmap().WithZone(""); err == nil && floating(addr) {
			return fmt.Errorf("%s is a floating address, so the check would reach its owner, not this host; "+
				`check 127.0.0.1 instead, and name a site with header = { Host = "NAME" }`, addr)
		}
		return nil
	}}
	return d.DialContext(ctx, network, address)
}
