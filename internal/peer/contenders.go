//go:build linux

package peer

import (
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// The largest cluster with which a failover without Consul is tested. A bidder has 20 ms to signal all contenders and to bind
// the address. With IPv6, the frames for testedContenders take 13 ms of that.
const (
	testedMembers    = 250
	testedContenders = 64
)

// Contenders returns the MACs of the other hosts on this segment that may serve an address: the members and the former members.
// Rank, fitness and configuration change while the keys are stale. So only a large cluster leaves out the members that are not
// configured for the address.
func (l Local) Contenders(s *kv.State, addr netip.Addr) (macs []net.HardwareAddr) {
	if s == nil {
		return nil
	}
	name := addr.String()
	add := func(m kv.Member, d kv.Description) {
		switch h := hostOn(d, l.Identity, announcer.FamilyOf(addr)); {
		case d.Has(l.MAC.String()):
		case len(h.MACs) > 0:
			macs = append(macs, h.MACs[0])
		default: // a segment may carry several subnets, so another subnet alone does not rule a link out
			for _, link := range d.Links {
				if len(link.Addrs) == 0 || hasSubnet(link, addr) || foundInterface(m, name) {
					macs = append(macs, ParseMACs(link.MACs[:min(len(link.MACs), 1)])...)
				}
			}
		}
	}
	if len(s.Members) <= testedContenders {
		for _, node := range slices.Sorted(maps.Keys(s.Members)) {
			add(s.Members[node], s.Members[node].Description)
		}
	} else { // a bid has no time to ask them all
		for _, i := range s.Interests(name) {
			add(s.Members[i.Node], s.Members[i.Node].Description)
		}
	}
	for _, node := range slices.Sorted(maps.Keys(s.Former)) {
		add(s.Former[node].Member, lastDescriptionOf(s, node))
	}
	return macs
}

// foundInterface reports whether a member has an interface for an address, even if it cannot take the address now.
func foundInterface(m kv.Member, name string) bool {
	for reason, names := range m.Ineligible {
		if m.Meanings[reason].Kind != kv.NoInterface && slices.Contains(names, name) {
			return true
		}
	}
	_, contends := m.VIPs[name]
	return contends
}

// Oversize returns why the cluster may be too large to fail an address over without Consul, or nil.
func (l Local) Oversize(s *kv.State, addr netip.Addr) error {
	switch n := 1 + len(l.Contenders(s, addr)); {
	case n > testedContenders:
		return fmt.Errorf("%d hosts may serve the address, and the tested limit is %d", n, testedContenders)
	case s != nil && len(s.Members) > testedMembers:
		return fmt.Errorf("there are %d members, and the tested limit is %d", len(s.Members), testedMembers)
	}
	return nil
}
