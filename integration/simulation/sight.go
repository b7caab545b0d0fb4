package simulation

import (
	"net/netip"
	"slices"
	"time"
)

// sight is whether one host can take another one for dead: it hears nothing of it, and
// hears somebody else. The network's mutex guards it.
type sight struct {
	dead bool
	last time.Duration // when it was dead last

	heard   bool          // it hears something, also if it hears nobody else
	unheard time.Duration // when it heard nothing last
}

// look is called after each change of what stations hear of each other.
func (n *network) look() {
	now := n.log.elapsed()
	for _, observer := range n.kernels {
		for _, k := range n.kernels {
			pair := [2]*kernel{observer, k}
			s := n.sights[pair]
			if dead := n.seemsDead(observer, k); dead || s.dead {
				s.dead, s.last = dead, now
			}
			if heard := n.hears(observer, k); !heard || !s.heard {
				s.heard, s.unheard = heard, now
			}
			n.sights[pair] = s
		}
	}
	n.client.lookAll()
}

// missed reports whether k seemed dead to observer within that time.
func (n *network) missed(observer, k *kernel, within time.Duration) bool {
	s := n.sights[[2]*kernel{observer, k}]
	return s.dead || s.last > 0 && n.log.elapsed()-s.last <= within
}

func (n *network) seemsDead(observer, k *kernel) bool {
	if n.segment.loss > 0 {
		return true // anything may
	}
	witnessed := n.gatewaySeemsOn() && n.segment.exchange(observer.mac, n.gateway.mac)
	for _, other := range n.kernels {
		if other != k && other != observer {
			witnessed = witnessed || n.hears(observer, other)
		}
	}
	return witnessed && observer.egress == egressSent && observer.listening() && !n.hears(observer, k)
}

// hears reports whether a host gets answers of another one.
func (n *network) hears(observer, k *kernel) bool {
	answers := !k.mute || len(k.addresses) > 0 // a host check also asks for the addresses that a host owns
	return answers && k.listening() && k.egress != egressDrop && n.segment.exchange(observer.mac, k.mac)
}

// hasClaimant reports whether another program or machine has an address, or the switch still answers for such a machine.
func (n *network) hasClaimant(addr netip.Addr) bool {
	foreign := slices.ContainsFunc(n.kernels, func(k *kernel) bool { a := k.addresses[addr]; return a != nil && !a.ours })
	remembered, _ := n.segment.lookUp(addr)
	return foreign || n.strangers[addr] != nil || remembered.stranger
}
