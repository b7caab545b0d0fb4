package lab

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
)

// SecurePorts gives the servers' ports the port security of a hypervisor. ARP passes only from a host's own address and
// from the allowed ones, and no neighbor solicitation passes from ::. A later call replaces the rules.
func (l *Lab) SecurePorts(ctx context.Context, allowed ...netip.Addr) error {
	var more, rules strings.Builder
	for _, addr := range allowed {
		if addr.Is4() {
			fmt.Fprintf(&more, ", %s", addr)
		}
	}
	for _, h := range l.Servers {
		fmt.Fprintf(&rules, "ether saddr %s arp saddr ip != { %s%s } drop\n", h.MAC, h.Addr, &more)
		fmt.Fprintf(&rules, "ether saddr %s ip6 saddr :: icmpv6 type nd-neighbor-solicit drop\n", h.MAC)
	}
	return l.segment.filter(ctx, `add table bridge ports
flush table bridge ports
table bridge ports {
	chain in {
		type filter hook prerouting priority 0
`+rules.String()+"}\n}\n")
}
