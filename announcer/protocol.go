package announcer

import (
	"fmt"
	"net"
	"net/netip"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// Family is the family of the addresses of a [Wire].
type Family int

// The families. Their hosts ask for addresses by ARP and by neighbor discovery.
const (
	IPv4 Family = iota
	IPv6
)

// String returns the name of the family, such as "IPv4".
func (f Family) String() string {
	switch f {
	case IPv4:
		return "IPv4"
	case IPv6:
		return "IPv6"
	}
	return fmt.Sprintf("family %d", int(f))
}

// Of returns the family of an address. An IPv4 address may be in IPv6 notation.
func Of(addr netip.Addr) Family {
	if addr.Unmap().Is4() {
		return IPv4
	}
	return IPv6
}

// has reports whether addr is an address of the family.
func (f Family) has(addr netip.Addr) bool { return addr.IsValid() && Of(addr) == f }

// traffic is what a packet socket sends and receives.
type traffic struct {
	etherType uint16
	filter    []bpf.RawInstruction // nil: all frames of the type
}

// protocol is how the hosts of a segment ask for the addresses of a family, and answer.
type protocol struct {
	frames, pings traffic // of its two sockets

	// announcements encodes the frames that tell every station of the segment which MAC
	// has addr. router: this host forwards packets.
	announcements func(own net.HardwareAddr, addr netip.Addr, f Form, router bool) []Outbound

	// request asks for target from an address of this host.
	request func(to, own net.HardwareAddr, source, target netip.Addr) Outbound

	// probe asks for addr, in a frame that nobody takes for a claim of it. source is an
	// address of this host, and host one of the host that is asked, or the zero Addr. A request for
	// host that is sent afterwards, from source, arrives afterwards.
	probe func(to, own net.HardwareAddr, source, addr, host netip.Addr) Outbound

	// word encodes a probe from no address that carries a nonce.
	word func(to, own net.HardwareAddr, addr netip.Addr, n Nonce) Outbound

	// decode returns what a received frame says. The verdict is VerdictClaim if its sender
	// has an address, VerdictProbe if it has none, else the reason why it says nothing.
	decode func(Inbound) (message, Verdict)
}

var protocols = map[Family]protocol{
	IPv4: {
		frames:        traffic{unix.ETH_P_ARP, nil},
		pings:         traffic{unix.ETH_P_IP, icmpFilter},
		announcements: arpAnnouncements,
		request:       arpRequest,
		probe:         arpProbe,
		word:          arpWord,
		decode:        func(in Inbound) (message, Verdict) { return arpMessage(in.Payload) },
	},
	IPv6: {
		frames:        traffic{unix.ETH_P_IPV6, ndpFilter},
		pings:         traffic{unix.ETH_P_IPV6, icmpv6Filter},
		announcements: ndpAnnouncements,
		request:       ndpRequest,
		probe:         ndpProbe,
		word:          ndpWord,
		decode:        func(in Inbound) (message, Verdict) { return ndpMessage(in.Payload, in.From) },
	},
}
