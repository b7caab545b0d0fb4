// Package frame encodes and decodes ARP, neighbor discovery and ICMP echo messages, without their Ethernet header.
// It does no I/O.
package frame

import (
	"bytes"
	"net"
	"net/netip"
	"slices"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

const (
	// MACLen is the length of an Ethernet address.
	MACLen = 6

	// MaxPayload is how much of a frame is read. ARP takes 28 bytes, padded to 46, and a message of neighbor discovery takes
	// 64 bytes plus its options.
	MaxPayload = 512
)

// Broadcast is the MAC of all stations. The encoders of IPv6 replace it by the MAC of a multicast group.
var Broadcast = net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}

var zeroMAC = make(net.HardwareAddr, MACLen)

// IsStation reports whether mac is an Ethernet address that is neither zero nor a group address.
func IsStation(mac net.HardwareAddr) bool {
	return len(mac) == MACLen && mac[0]&1 == 0 && !bytes.Equal(mac, zeroMAC)
}

// A Frame is a payload and the MAC to send it to.
type Frame struct {
	To      net.HardwareAddr
	Payload []byte
}

// A Nonce marks a probe as a frame of a handover. A plain probe has the zero Nonce.
type Nonce = [MACLen]byte

// A Message is a decoded ARP or neighbor discovery frame. It shares no memory with the payload.
type Message struct {
	MAC    net.HardwareAddr // of the sender
	Sender netip.Addr       // the address that the sender says it has; unspecified in a probe
	Target netip.Addr       // the address that is asked for; in a reply, the address of the station that asked
	Reply  bool
	Nonce  Nonce // set only in a probe
}

// IsAnswer reports whether m is a reply, and not a gratuitous one.
func (m Message) IsAnswer() bool { return m.Reply && m.Sender != m.Target }

// AnswersProbe reports whether m is a reply to a station without an address. With IPv6 such a reply goes to all nodes.
func (m Message) AnswersProbe() bool {
	return m.Reply && (m.Target.IsUnspecified() || m.Target.IsMulticast())
}

// A Kind is the result of decoding a frame.
type Kind int

// The kinds. Only a probe and a claim have a [Message].
const (
	Malformed Kind = iota
	Foreign        // the frame has another protocol or operation
	Probe          // the sender names no address of its own
	Claim          // the sender names an address as its own
)

// Traffic selects the frames of a packet socket.
type Traffic struct {
	EtherType uint16
	Filter    []bpf.RawInstruction // its offsets count from the end of the Ethernet header; nil passes all frames of the type
}

// A Protocol resolves the addresses of one family. In each encoder, own is the sender's MAC.
type Protocol struct {
	Frames, Pings Traffic
	Both          Traffic // selects Frames and Pings for a single socket; zero if their EtherTypes differ

	// Announcements encodes the frames that tell all stations which MAC has addr. router says that this host forwards
	// packets.
	Announcements func(own net.HardwareAddr, addr netip.Addr, router bool) []Frame

	// Request asks for target from source, an address of this host.
	Request func(to, own net.HardwareAddr, source, target netip.Addr) Frame

	// Probe asks for addr without claiming it. source is an address of this host, and host is an address of the receiver; each
	// may be zero. A Request for host that is sent from source after the probe also arrives after the probe.
	Probe func(to, own net.HardwareAddr, source, addr, host netip.Addr) Frame

	// NonceProbe encodes a probe from the unspecified address that carries n.
	NonceProbe func(to, own net.HardwareAddr, addr netip.Addr, n Nonce) Frame

	// Copy encodes a NonceProbe that passes source filters. A kernel takes the frame for a request from source, while Decode
	// takes it for the probe.
	Copy func(to, own net.HardwareAddr, source, addr netip.Addr, n Nonce) Frame

	// Decode decodes a payload that came from a MAC.
	Decode func(payload []byte, from net.HardwareAddr) (Message, Kind)
}

// The protocols of IPv4 and IPv6.
var (
	ARP = Protocol{
		Frames: Traffic{unix.ETH_P_ARP, nil}, Pings: Traffic{unix.ETH_P_IP, icmpFilter},
		Announcements: arpAnnouncements, Request: arpRequest, Probe: arpProbe, NonceProbe: arpNonceProbe, Copy: arpCopy, Decode: decodeARP,
	}
	NDP = Protocol{
		Frames: Traffic{unix.ETH_P_IPV6, ndpFilter}, Pings: Traffic{unix.ETH_P_IPV6, icmpv6Filter},
		Both:          Traffic{unix.ETH_P_IPV6, slices.Concat(ndpFilter[:len(ndpFilter)-1], icmpv6Filter)}, // the ping filter replaces the final drop
		Announcements: ndpAnnouncements, Request: ndpRequest, Probe: ndpProbe, NonceProbe: ndpNonceProbe, Copy: ndpCopy, Decode: decodeNDP,
	}
)
