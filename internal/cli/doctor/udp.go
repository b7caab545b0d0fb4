package doctor

import (
	"net/netip"
	"slices"
)

// firstEphemeralPort is where Linux begins to choose the ports of clients (ip_local_port_range).
const firstEphemeralPort = 32768

// hostPorts belong to protocols that nobody addresses by a floating address: DHCP, Nomad's gossip, tunnels, mDNS
// and LLMNR, and Consul's gossip.
var hostPorts = []uint16{67, 68, 546, 547, 4648, 4789, 6081, 8472, 5353, 5355, 8301, 8302}

// udp finds UDP services on the wildcard address. Linux chooses the source of their answers by the route,
// unless the program sets it, which cannot be seen from outside.
func udp(f *Facts) []Finding {
	if len(f.Links) == 0 {
		return nil
	}
	has4 := slices.ContainsFunc(f.floating(), netip.Addr.Is4)
	var ports []uint16
	for _, s := range f.UDPSockets {
		reached := s.Addr().IsUnspecified() && (has4 || s.Addr().Is6()) // :: usually receives IPv4 too
		if reached && s.Port() < firstEphemeralPort && !slices.Contains(hostPorts, s.Port()) {
			ports = append(ports, s.Port())
		}
	}
	if len(ports) == 0 {
		return ok("no UDP service listens on all addresses")
	}
	slices.Sort(ports)
	return []Finding{{
		Status: Warning, Found: "a UDP service listens on all addresses, at port " + list(slices.Compact(ports)),
		Cost: "unless it uses IP_PKTINFO, it answers from the host's own address, and clients of the floating address drop the answers",
		Fix:  "if clients reach it by a floating address, make it listen on that address, with " + nonlocalBind4 + " = 1 (for IPv6, " + nonlocalBind6 + ")",
	}}
}
