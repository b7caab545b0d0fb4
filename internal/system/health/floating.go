package health

import (
	"fmt"
	"net"
	"net/netip"
	"syscall"
)

// Floating reports whether an address is a virtual IP. It must be safe for concurrent use.
type Floating func(netip.Addr) bool

// dialer returns a dialer that connects to no virtual IP. If a check's name resolved to one, all hosts would test the owner.
// It still tries the name's other addresses, because the host's own name can resolve to all that the host has.
func (floating Floating) dialer() *net.Dialer {
	return &net.Dialer{Control: func(_, address string, _ syscall.RawConn) error {
		to, err := netip.ParseAddrPort(address)
		if addr := to.Addr().Unmap().WithZone(""); err == nil && floating(addr) {
			return fmt.Errorf("%s is a floating address, so the check would reach its owner, not this host; "+
				`check 127.0.0.1 instead, and name a site with header = { Host = "NAME" }`, addr)
		}
		return nil
	}}
}
