package simulation

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"
)

// A layout says in which subnets the addresses and the members are. In the zero layout, all share one. No other layout may
// make a failover slower, so the judges hardly know of it.
type layout struct {
	// routed narrows the hosts' subnets, so that the floating addresses are outside them.
	routed bool
	// idle is how many further agents have no interface for any address, as those of a system job in other subnets.
	idle int
	// remote adds a member whose interface has the configured name, but is on another segment with other subnets.
	remote bool
}

// The sizes of the subnets, in host bits. The narrow one has the hosts and the gateway, and the block has the drawn addresses.
const (
	narrowSubnet = 6
	routedBlock  = 4
)

// fixedAddrs are in the block of the routed addresses.
var fixedAddrs = newOwnAddrs(97)

// The router of the other segment.
var (
	remoteGateway    = newOwnAddrs(1).inOtherSubnet()
	remoteGatewayMAC = mac{2, 0, 0, 0, 0xfe, 2}
)

// drawLayout draws the layout of a cluster. Nothing would keep a routed address away from another segment, so it has no
// remote member.
func (c *cluster) drawLayout(seed uint64) {
	draw := rand.New(rand.NewPCG(seed, 83))
	l := pick(draw, layout{}, layout{}, layout{}, layout{}, layout{routed: true}, layout{remote: true})
	l.idle = pick(draw, 0, 0, 0, 0, 0, 0, 1, 2)
	c.arrange(l, draw)
	if l.routed && draw.IntN(4) > 0 {
		pick(draw, c.hosts...).kernel.fixed = true
	}
}

// arrange gives a layout to a cluster that has not started.
func (c *cluster) arrange(l layout, draw *rand.Rand) {
	c.net.layout = l
	for range l.idle {
		c.addElsewhere(draw).kernel.absent = true
	}
	if l.remote {
		c.addElsewhere(draw)
	}
}

// addElsewhere adds a member on another segment. The client does not hear it, and only the faults of all hosts reach it.
func (c *cluster) addElsewhere(draw *rand.Rand) *host {
	h := c.newHost(len(c.net.kernels)+len(c.elsewhere), draw)
	h.setFate(nil) // the nuisances of Consul apply to it too
	k, n := h.kernel, c.net
	k.elsewhere, k.own = true, k.own.inOtherSubnet()
	n.kernels = slices.DeleteFunc(n.kernels, func(o *kernel) bool { return o == k })
	n.segment.stations = slices.DeleteFunc(n.segment.stations, func(s station) bool { return s == station(k) })
	n.elsewhere, c.elsewhere = append(n.elsewhere, k), append(c.elsewhere, h)
	return h
}

// allHosts returns the hosts and the members on other segments.
func (c *cluster) allHosts() []*host { return slices.Concat(c.hosts, c.elsewhere) }

// inOtherSubnet returns the same machine's addresses on the other segment.
func (o ownAddrs) inOtherSubnet() ownAddrs {
	v4, v6 := o.v4.As4(), o.v6.As16()
	v4[1]++
	v6[1]++
	return ownAddrs{netip.AddrFrom4(v4), netip.AddrFrom16(v6), o.linkLocal}
}

// in returns the addresses with the prefix lengths of a subnet.
func (o ownAddrs) in(hostBits int) []netip.Prefix {
	return []netip.Prefix{netip.PrefixFrom(o.v4, 32-hostBits), netip.PrefixFrom(o.v6, 128-hostBits)}
}

// prefixes returns the host's own addresses with their subnets.
func (k *kernel) prefixes() []netip.Prefix {
	all := []netip.Prefix{netip.PrefixFrom(k.own.v4, 24), netip.PrefixFrom(k.own.v6, 64)}
	switch {
	case k.fixed:
		all = append(k.own.in(narrowSubnet), fixedAddrs.in(routedBlock)...)
	case k.net.layout.routed:
		all = k.own.in(narrowSubnet)
	}
	return slices.DeleteFunc(all, func(p netip.Prefix) bool { return p.Addr() == k.lost })
}

// owns reports whether an address is one of the host's own.
func (k *kernel) owns(addr netip.Addr) bool {
	return k.own.has(addr) && addr != k.lost || k.fixed && fixedAddrs.has(addr)
}

// router returns the next hop of the host's default routes.
func (k *kernel) router() ownAddrs {
	if k.elsewhere {
		return remoteGateway
	}
	return k.net.router
}

// sendElsewhere sends a frame on the other segment, where only the router answers.
func (k *kernel) sendElsewhere(f *frame) {
	if !remoteGateway.has(f.target) || !k.net.asks(remoteGatewayMAC, f) {
		return
	}
	time.AfterFunc(maxLatency, func() {
		k.net.mu.Lock()
		defer k.net.mu.Unlock()
		k.receive(f.answerBy(remoteGatewayMAC))
	})
}
