//go:build linux

package peer

import (
	"net"
	"net/netip"
	"slices"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/lease/kv"
	"github.com/consul-vip/consul-vip/netif"
)

// Local is this host as its peers see it on one segment.
type Local struct {
	MAC      net.HardwareAddr // of the interface
	Identity netif.Identity
	Named    []netip.Addr // the witnesses that the configuration names for the link's addresses
}

// Member returns the host of a member on this segment, or the zero Host if it has published none. A former member counts
// too, because it may serve without Consul.
func (l Local) Member(s *kv.State, node string, f announcer.Family) announcer.Host {
	if s == nil {
		return announcer.Host{}
	}
	return hostOn(lastDescriptionOf(s, node), l.Identity, f)
}

// hostOn returns the host's address in a subnet of here (for IPv6, its link-local address there), or the zero
// Host. Subnets of different segments may nest, so a link where each host is in the other's subnet wins.
func hostOn(d kv.Description, here netif.Identity, f announcer.Family) announcer.Host {
	if h := sharing(d, here, f, true); h.Addr.IsValid() {
		return h
	}
	return sharing(d, here, f, false)
}

func sharing(d kv.Description, here netif.Identity, f announcer.Family, mutual bool) announcer.Host {
	for _, l := range d.Links {
		for _, there := range l.Addrs {
			addr := there.Addr()
			if !slices.ContainsFunc(here.Addrs, func(own netip.Prefix) bool {
				return own.Contains(addr) && (!mutual || there.Contains(own.Addr()))
			}) {
				continue
			}
			if f == announcer.IPv6 {
				addr = l.LinkLocal
			}
			if addr.IsValid() && announcer.FamilyOf(addr) == f {
				return announcer.Host{Addr: addr, MACs: ParseMACs(l.MACs)}
			}
		}
	}
	return announcer.Host{}
}

// AskedAt returns a host with mac as the one to ask, if that is one of its MACs.
func AskedAt(h announcer.Host, mac net.HardwareAddr) announcer.Host {
	i := slices.IndexFunc(h.MACs, func(m net.HardwareAddr) bool { return slices.Equal(m, mac) })
	if i > 0 {
		h.MACs = slices.Concat(h.MACs[i:i+1], h.MACs[:i], h.MACs[i+1:])
	}
	return h
}

// Members returns the hosts of all other members on this segment, except for the node without.
func (l Local) Members(s *kv.State, f announcer.Family, without string) (hosts []announcer.Host) {
	if s == nil {
		return nil
	}
	for node := range s.Members {
		d := s.Members[node].Description
		if h := hostOn(d, l.Identity, f); node != without && h.Addr.IsValid() && !d.Has(l.MAC.String()) {
			hosts = append(hosts, h)
		}
	}
	slices.SortFunc(hosts, func(a, b announcer.Host) int { return a.Addr.Compare(b.Addr) })
	return hosts
}

// Former returns the hosts of the other members on this segment whose sessions have ended, as after an outage of Consul.
func (l Local) Former(s *kv.State, f announcer.Family) (hosts []announcer.Host) {
	if s == nil {
		return nil
	}
	for node := range s.Former {
		d := lastDescriptionOf(s, node)
		if h := hostOn(d, l.Identity, f); h.Addr.IsValid() && !d.Has(l.MAC.String()) {
			hosts = append(hosts, h)
		}
	}
	return hosts
}

// Gateways returns the link's gateways and those named witnesses that are on the segment, of both families.
func (l Local) Gateways() (addrs []netip.Addr) {
	for _, addr := range []netip.Addr{l.Identity.Gateway, l.Identity.Gateway6} {
		if addr.IsValid() {
			addrs = append(addrs, addr)
		}
	}
	for _, addr := range l.Named {
		near := slices.ContainsFunc(l.Identity.Addrs, func(own netip.Prefix) bool { return own.Contains(addr) })
		own := slices.ContainsFunc(l.Identity.Addrs, func(own netip.Prefix) bool { return own.Addr() == addr })
		if (near || addr.IsLinkLocalUnicast()) && !own && addr != l.Identity.LinkLocal && !slices.Contains(addrs, addr) {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// Witnesses returns the hosts whose answers prove that this host is connected: [Local.Gateways] and [Local.Members].
// A floating address does not count: it may have moved to this host, where it never answers.
func (l Local) Witnesses(s *kv.State, f announcer.Family, without string) announcer.Witnesses {
	w := announcer.Witnesses{Others: l.Members(s, f, without)}
	for _, addr := range l.Gateways() {
		switch {
		case announcer.FamilyOf(addr) != f, s != nil && s.Locks[addr.String()].Session != "":
		case addr == l.Identity.Gateway, addr == l.Identity.Gateway6:
			w.Gateway.Addr = addr
		default:
			w.Named = append(w.Named, announcer.Host{Addr: addr})
		}
	}
	return w
}

// FilterCheck returns the filter check of the probes to the owner of an address. There is none unless another host has bound the
// address, and this one has an address to ping it from.
func (l Local) FilterCheck(s *kv.State, addr netip.Addr) (t announcer.FilterCheck, possible bool) {
	lock := s.Locks[addr.String()]
	if lock.Session == "" || lock.Record.State != kv.RecordHeld {
		return t, false
	}
	t = announcer.FilterCheck{Addr: addr, Owner: Station(lock.Record.Owner), Source: l.Identity.Source(addr)}
	return t, t.Source.IsValid() && len(t.Owner.MACs) > 0 && !t.Owner.Has(l.MAC)
}

// WithResult returns p with the result of a filter check.
func WithResult(p kv.Probes, found announcer.FilterResults) kv.Probes {
	p.Dropped = []string{}
	if found.Unicast == announcer.FilterDropped {
		p.Dropped = append(p.Dropped, kv.Unicast)
	}
	if found.Broadcast == announcer.FilterDropped {
		p.Dropped = append(p.Dropped, kv.Broadcast)
	}
	return p
}
