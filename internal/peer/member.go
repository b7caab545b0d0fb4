// Package peer draws conclusions from what hosts publish about themselves in Consul. It does no I/O and starts no goroutine.
package peer

import (
	"maps"
	"net"
	"slices"

	"github.com/consul-vip/consul-vip/internal/lib/printable"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// DownLinks returns the links for which some members publish no address, as "eth1 on h2". A link that is down has none.
func DownLinks(s *kv.State, nodes []string) (links []string) {
	for _, node := range nodes {
		for _, l := range s.Members[node].Links {
			if len(l.Addrs) == 0 {
				links = append(links, printable.Line(l.Interface)+" on "+node)
			}
		}
	}
	return links
}

// SharingARPRate returns the members that get a share of max_arp_rate, in any order. An idle member, which has no link, sends no frame.
func SharingARPRate(s *kv.State) []string {
	nodes := slices.Collect(maps.Keys(s.Members))
	return slices.DeleteFunc(nodes, func(node string) bool { return len(s.Members[node].Links) == 0 })
}

// MemberWith returns the member that has a MAC, or an empty string. Former members count too: one whose
// session has just ended may already have a new one.
func MemberWith(s *kv.State, mac net.HardwareAddr) string {
	if s == nil {
		return ""
	}
	text := mac.String()
	for node := range s.Members {
		if s.Members[node].Has(text) {
			return node
		}
	}
	for node, f := range s.Former {
		if f.Member.Has(text) {
			return node
		}
	}
	return ""
}

// lastDescriptionOf returns the description of a member or a former one.
func lastDescriptionOf(s *kv.State, node string) kv.Description {
	if f, former := s.Former[node]; former {
		return f.Member.Description
	}
	return s.Members[node].Description
}
