package peer

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// Reserved returns the members' own addresses and gateways, each with the first such member by name.
func Reserved(s *kv.State) map[netip.Addr]string {
	reserved := map[netip.Addr]string{}
	for _, node := range slices.Backward(slices.Sorted(maps.Keys(s.Members))) {
		d := s.Members[node].Description
		for _, addr := range d.Pools.Reserved {
			reserved[addr] = node
		}
		for _, l := range d.Links {
			for _, own := range l.Addrs {
				reserved[own.Addr()] = node
			}
		}
	}
	return reserved
}
