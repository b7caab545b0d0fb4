package lab

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
)

// DropProbes makes the switch of the floating addresses drop every probe that goes to all hosts or to a group, in both
// families, as neigh_suppress does in most kernels. Announcements pass, so that the client follows a move.
func (l *Lab) DropProbes(ctx context.Context) error {
	return l.segment.filter(ctx, `table bridge suppression {
	chain forward {
		type filter hook forward priority 0
		ether daddr ff:ff:ff:ff:ff:ff arp saddr ip 0.0.0.0 drop
		ether daddr & ff:ff:00:00:00:00 == 33:33:00:00:00:00 ip6 saddr :: icmpv6 type nd-neighbor-solicit drop
	}
}
`)
}

// answerRule turns a broadcast probe into its answer, and returns that through the port on which it came.
const answerRule = `	chain answer%[1]d {
		type filter hook ingress device %[2]s priority 0
		ether daddr ff:ff:ff:ff:ff:ff arp saddr ip 0.0.0.0 arp daddr ip %[3]s ether saddr set %[4]s arp operation set reply \
			arp saddr ether set %[4]s arp saddr ip set %[3]s arp daddr ip set 0.0.0.0 fwd to %[2]s
	}
`

// AnswerProbes makes the switch of the floating addresses answer every broadcast probe for an IPv4 address itself, in
// the name of a MAC (RFC 9161).
func (l *Lab) AnswerProbes(ctx context.Context, addr netip.Addr, mac net.HardwareAddr) error {
	ports, err := l.segment.portsOf(l.segment.bridge)
	if err != nil {
		return err
	}
	var chains strings.Builder
	for i, port := range ports {
		fmt.Fprintf(&chains, answerRule, i, port, addr, mac)
	}
	return l.segment.filter(ctx, "table netdev suppression {\n"+chains.String()+"}\n")
}
