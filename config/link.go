package config

import (
	"fmt"
	"net/netip"
)

// loopback is the name of the loopback interface, the only one whose kind is known without the host.
const loopback = "lo"

// notLoopback warns of an address on lo. It is no error, because earlier releases load such a file.
func (c *checker) notLoopback(raw rawVIP, vip *VIP) {
	if vip.Interface == loopback {
		c.warn("Loopback interface", raw.Interface.Expr.Range(), "The agent cannot serve an address on lo, because it announces and probes "+
			"addresses on Ethernet. Name the interface through which clients reach the address, or set bind = false and let hooks add it to lo.")
	}
}

// linkLocal checks a link-local address, whose subnet exists on every link (RFC 3927, RFC 4291).
func (c *checker) linkLocal(raw rawVIP, vip *VIP) {
	if !vip.Addr().IsLinkLocalUnicast() || vip.Unbound {
		return
	}
	if !isSet(raw.Interface) {
		c.report("Missing interface", raw.AddressRange,
			fmt.Sprintf(`%s is a link-local address, so its subnet identifies no interface. Name one, for example: interface = "eth0".`, vip.Addr()))
	}
	if vip.Addr().Is6() && vip.ResetConnections {
		vip.ResetConnections = false
		c.needless("Connections to an IPv6 link-local address are not reset, because other interfaces may have the same address.", raw.Reset)
	}
}

// duplicateAdvice says how to have an address twice, which makes sense only for a link-local one.
func duplicateAdvice(addr netip.Addr) string {
	if !addr.Is6() || !addr.IsLinkLocalUnicast() {
		return ""
	}
	return " The address names its lock in Consul, so one prefix has it once, whatever the interface. " +
		"Give this link another address, or serve it by a second agent with its own prefix, service, socket and data_dir."
}
