package peer

import (
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/consul-vip/consul-vip/announcer"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
	"github.com/consul-vip/consul-vip/netif"
)

// Description is the host of a member: the fields of the member key that package lease does not know.
type Description struct {
	Links      []DescribedLink `json:"links,omitempty"`
	Pools      Pools           `json:"pools,omitzero"`
	MaxARPRate int             `json:"max_arp_rate,omitempty"`
	// Settings are those that should be the same on all hosts: see package drift. An older agent publishes none.
	Settings map[string]string `json:"settings,omitempty"`
	// DroppedProbes are the first few owners that do not answer this host's probes.
	DroppedProbes []Probes `json:"dropped_probes,omitempty"`
	// Unreachable are the first few addresses for which their owners do not answer this host.
	Unreachable []Unreachable `json:"unreachable,omitempty"`
	// OwnSettings may differ between hosts: see drift.Own.
	OwnSettings map[string]string `json:"own_settings,omitempty"`
	// ReloadRefused says that the last reload has failed. The error stays on the host, because it may quote a secret.
	ReloadRefused bool `json:"reload_refused,omitempty"`
	// AwaitsBids says that the instance binds no address while another member bids for it. Version 0.5.0 may.
	AwaitsBids bool `json:"awaits_bids,omitempty"`
}

// DescribedLink is a link of an instance that has, or may get, addresses.
type DescribedLink struct {
	Interface string         `json:"interface"`
	MACs      []string       `json:"macs"`
	Addrs     []netip.Prefix `json:"addrs,omitempty"` // the host's own
	LinkLocal netip.Addr     `json:"link_local,omitzero"`
}

// descriptionOf returns the description of a member. An older instance publishes none.
func descriptionOf(s *leasestate.State, node string) Description {
	return leasestate.Described[Description](s, node)
}

// ReloadRefused reports whether a member has refused its last reload.
func ReloadRefused(s *leasestate.State, node string) bool {
	return descriptionOf(s, node).ReloadRefused
}

// has reports whether a MAC is one of the host's.
func (d Description) has(mac string) bool {
	return slices.ContainsFunc(d.Links, func(l DescribedLink) bool { return slices.Contains(l.MACs, mac) })
}

// on returns the host's address in a subnet of here (for IPv6, its link-local address there), or the zero
// Host. Subnets of different segments may nest, so a link where each host is in the other's subnet wins.
func (d Description) on(here netif.Identity, f announcer.Family) announcer.Host {
	if h := d.sharing(here, f, true); h.Addr.IsValid() {
		return h
	}
	return d.sharing(here, f, false)
}

func (d Description) sharing(here netif.Identity, f announcer.Family, mutual bool) announcer.Host {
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
			if addr.IsValid() && announcer.Of(addr) == f {
				return announcer.Host{Addr: addr, MACs: ParseMACs(l.MACs)}
			}
		}
	}
	return announcer.Host{}
}

// MemberWith returns the member that has a MAC, or an empty string. Former members count too: one whose
// session has just ended may already have a new one.
func MemberWith(s *leasestate.State, mac net.HardwareAddr) string {
	if s == nil {
		return ""
	}
	text := mac.String()
	for node := range s.Members {
		if descriptionOf(s, node).has(text) {
			return node
		}
	}
	for node, f := range s.Former {
		// This runs for each claim and signal, so a key without the MAC is not decoded.
		if strings.Contains(string(f.Member.Owner), text) && lastDescriptionOf(s, node).has(text) {
			return node
		}
	}
	return ""
}

// lastDescriptionOf returns the description of a member or a former one.
func lastDescriptionOf(s *leasestate.State, node string) (d Description) {
	f, former := s.Former[node]
	if !former {
		return descriptionOf(s, node)
	}
	_ = f.Member.Owner.Decode(&d)
	return d
}

// MACsOf returns the MACs that a member or a former one has published.
func MACsOf(s *leasestate.State, node string) (macs []net.HardwareAddr) {
	for _, link := range lastDescriptionOf(s, node).Links {
		macs = append(macs, ParseMACs(link.MACs)...)
	}
	return macs
}

// Local is this host as its peers see it on one segment.
type Local struct {
	MAC      net.HardwareAddr // of the interface
	Identity netif.Identity
	Named    []netip.Addr // the witnesses that the configuration names for the link's addresses
}

// Member returns the host of a member on this segment, or the zero Host if it has published none. A former member counts
// too, because it may serve without Consul.
func (l Local) Member(s *leasestate.State, node string, f announcer.Family) announcer.Host {
	if s == nil {
		return announcer.Host{}
	}
	return lastDescriptionOf(s, node).on(l.Identity, f)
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
func (l Local) Members(s *leasestate.State, f announcer.Family, without string) (hosts []announcer.Host) {
	if s == nil {
		return nil
	}
	for node := range s.Members {
		d := descriptionOf(s, node)
		if h := d.on(l.Identity, f); node != without && h.Addr.IsValid() && !d.has(l.MAC.String()) {
			hosts = append(hosts, h)
		}
	}
	slices.SortFunc(hosts, func(a, b announcer.Host) int { return a.Addr.Compare(b.Addr) })
	return hosts
}

// Former returns the hosts of the other members on this segment whose sessions have ended, as after an outage of Consul.
func (l Local) Former(s *leasestate.State, f announcer.Family) (hosts []announcer.Host) {
	if s == nil {
		return nil
	}
	for node := range s.Former {
		d := lastDescriptionOf(s, node)
		if h := d.on(l.Identity, f); h.Addr.IsValid() && !d.has(l.MAC.String()) {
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
func (l Local) Witnesses(s *leasestate.State, f announcer.Family, without string) announcer.Witnesses {
	w := announcer.Witnesses{Others: l.Members(s, f, without)}
	for _, addr := range l.Gateways() {
		switch {
		case announcer.Of(addr) != f, s != nil && s.Locks[addr.String()].Session != "":
		case addr == l.Identity.Gateway, addr == l.Identity.Gateway6:
			w.Gateway.Addr = addr
		default:
			w.Named = append(w.Named, announcer.Host{Addr: addr})
		}
	}
	return w
}
