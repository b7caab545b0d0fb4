package frame

import (
	"encoding/binary"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var (
	vip6    = netip.MustParseAddr("fd77::100")
	source6 = netip.MustParseAddr("fe80::11") // ours
	peer6   = netip.MustParseAddr("fe80::12")
)

// The frames in hexadecimal: the IPv6 header with length, next header and hop limit,
// source and destination, and the message with type, code, checksum, flags, target and
// options.
const (
	header32 = "60000000 0020 3a ff "
	header24 = "60000000 0018 3a ff "
	hexVIP6  = " fd770000000000000000000000000100 "
	hexOurs6 = " fe800000000000000000000000000011 "
	hexPeer6 = " fe800000000000000000000000000012 "
	hexNone6 = " 00000000000000000000000000000000 "
	hexAll6  = " ff020000000000000000000000000001 "
	hexGroup = " ff0200000000000000000001ff000100 " // of vip6
)

// frame6 completes a frame in hexadecimal with the checksum of its message.
func frame6(t testing.TB, s string) []byte {
	t.Helper()
	b := unhex(t, s)
	source, _ := netip.AddrFromSlice(b[8:24])
	destination, _ := netip.AddrFromSlice(b[24:40])
	binary.BigEndian.PutUint16(b[42:], icmpv6Sum(source, destination, b[40:]))
	return b
}

func TestNDPFrames(t *testing.T) {
	group := net.HardwareAddr{0x33, 0x33, 0xff, 0, 1, 0}
	require.Equal(t, Frame{
		To:      net.HardwareAddr{0x33, 0x33, 0, 0, 0, 1},
		Payload: frame6(t, header32+hexVIP6+hexAll6+"88 00 0000 20000000"+hexVIP6+"0201 020000000001"),
	}, ndpAnnouncements(ourMAC, vip6, false)[0])
	require.Equal(t,
		frame6(t, header32+hexVIP6+hexAll6+"88 00 0000 a0000000"+hexVIP6+"0201 020000000001"),
		ndpAnnouncements(ourMAC, vip6, true)[0].Payload)
	require.Equal(t, Frame{
		To:      peerMAC,
		Payload: frame6(t, header32+hexOurs6+hexGroup+"87 00 0000 00000000"+hexVIP6+"0101 020000000001"),
	}, ndpRequest(peerMAC, ourMAC, source6, vip6))
	require.Equal(t, Frame{
		To:      group,
		Payload: frame6(t, header24+hexNone6+hexGroup+"87 00 0000 00000000"+hexVIP6),
	}, ndpNonceProbe(Broadcast, ourMAC, vip6, Nonce{}))
	require.Equal(t, Frame{
		To:      peerMAC,
		Payload: frame6(t, header32+hexNone6+hexGroup+"87 00 0000 00000000"+hexVIP6+"0e01 010203040506"),
	}, ndpNonceProbe(peerMAC, ourMAC, vip6, nonce))
}

func TestNDPMessage(t *testing.T) {
	const advertisement, solicitation = "88 00 0000 ", "87 00 0000 "
	claim := func(sender, target netip.Addr, mac net.HardwareAddr, reply bool) Message {
		return Message{MAC: mac, Sender: sender, Target: target, Reply: reply}
	}
	for name, tc := range map[string]struct {
		frame string
		want  Message
		as    Kind
	}{
		"announcement":         {header32 + hexVIP6 + hexAll6 + advertisement + "20000000" + hexVIP6 + "0201 020000000077", claim(vip6, allNodes, thirdMAC, true), Claim},
		"answer":               {header32 + hexPeer6 + hexOurs6 + advertisement + "60000000" + hexVIP6 + "0201 020000000077", claim(vip6, source6, thirdMAC, true), Claim},
		"answer without a MAC": {header24 + hexPeer6 + hexOurs6 + advertisement + "60000000" + hexVIP6, claim(vip6, source6, peerMAC, true), Claim},
		"question":             {header32 + hexPeer6 + hexGroup + solicitation + "00000000" + hexVIP6 + "0101 020000000077", claim(peer6, vip6, thirdMAC, false), Claim},
		"unicast question":     {header24 + hexPeer6 + hexVIP6 + solicitation + "00000000" + hexVIP6, claim(peer6, vip6, peerMAC, false), Claim},
		"an unknown option":    {"60000000 0028 3a ff " + hexVIP6 + hexAll6 + advertisement + "20000000" + hexVIP6 + "fe01 000000000000 0201 020000000077", claim(vip6, allNodes, thirdMAC, true), Claim},
		"padded":               {header24 + hexVIP6 + hexAll6 + advertisement + "20000000" + hexVIP6 + "!0000", claim(vip6, allNodes, peerMAC, true), Claim},

		"probe":                   {header24 + hexNone6 + hexGroup + solicitation + "00000000" + hexVIP6, Message{MAC: peerMAC, Sender: netip.IPv6Unspecified(), Target: vip6}, Probe},
		"with a nonce":            {header32 + hexNone6 + hexGroup + solicitation + "00000000" + hexVIP6 + "0e01 010203040506", Message{MAC: peerMAC, Sender: netip.IPv6Unspecified(), Target: vip6, Nonce: nonce}, Probe},
		"a nonce of another kind": {"60000000 0028 3a ff " + hexNone6 + hexGroup + solicitation + "00000000" + hexVIP6 + "0e02 0102030405060708090a0b0c0d0e", Message{MAC: peerMAC, Sender: netip.IPv6Unspecified(), Target: vip6}, Probe},

		"forwarded":                      {"60000000 0018 3a fe " + hexVIP6 + hexAll6 + advertisement + "20000000" + hexVIP6, Message{}, Malformed},
		"code":                           {header24 + hexVIP6 + hexAll6 + "88 01 0000 20000000" + hexVIP6, Message{}, Malformed},
		"probe with a MAC":               {header32 + hexNone6 + hexGroup + solicitation + "00000000" + hexVIP6 + "0101 020000000077", Message{}, Malformed},
		"probe to the address":           {header24 + hexNone6 + hexVIP6 + solicitation + "00000000" + hexVIP6, Message{}, Malformed},
		"question for a group":           {header24 + hexPeer6 + hexGroup + solicitation + "00000000" + hexAll6, Message{}, Malformed},
		"answer for a group":             {header24 + hexPeer6 + hexOurs6 + advertisement + "60000000" + hexAll6, Message{}, Malformed},
		"answer for no address":          {header24 + hexPeer6 + hexOurs6 + advertisement + "60000000" + hexNone6, Message{}, Malformed},
		"answer to everybody":            {header24 + hexPeer6 + hexAll6 + advertisement + "60000000" + hexVIP6, Message{}, Malformed},
		"an option of no length":         {header32 + hexVIP6 + hexAll6 + advertisement + "20000000" + hexVIP6 + "0200 020000000077", Message{}, Malformed},
		"a MAC of another length":        {"60000000 0028 3a ff " + hexVIP6 + hexAll6 + advertisement + "20000000" + hexVIP6 + "0202 0200000000770000000000000000", Message{}, Malformed},
		"longer than the packet":         {"60000000 0028 3a ff " + hexVIP6 + hexAll6 + advertisement + "20000000" + hexVIP6, Message{}, Malformed},
		"router advertisement":           {header24 + hexPeer6 + hexAll6 + "86 00 0000 40000000" + hexNone6, Message{}, Foreign},
		"echo request":                   {header24 + hexPeer6 + hexOurs6 + "80 00 0000 40000000" + hexNone6, Message{}, Foreign},
		"another protocol":               {"60000000 0018 11 ff " + hexPeer6 + hexOurs6 + "88 00 0000 60000000" + hexVIP6, Message{}, Foreign},
		"a version that does not exist":  {"40000000 0018 3a ff " + hexVIP6 + hexAll6 + advertisement + "20000000" + hexVIP6, Message{}, Malformed},
		"an IPv4 address in IPv6 format": {header24 + hexVIP6 + hexAll6 + advertisement + "20000000 00000000000000000000ffff0a4d0064", Message{}, Malformed},
	} {
		t.Run(name, func(t *testing.T) {
			s, padding, _ := strings.Cut(tc.frame, "!")
			m, kind := decodeNDP(append(frame6(t, s), unhex(t, padding)...), peerMAC)
			require.Equal(t, tc.as, kind)
			require.Equal(t, tc.want, m)
		})
	}
}

// Of a truncated frame, or one with a wrong bit, nothing is believed.
func TestNDPMessageDamaged(t *testing.T) {
	frame := ndpAnnouncements(peerMAC, vip6, false)[0].Payload
	for n := range len(frame) {
		m, kind := decodeNDP(frame[:n], peerMAC)
		require.Equal(t, Malformed, kind, "%d bytes", n)
		require.Zero(t, m)
	}
	for bit := 8 * 8; bit < 8*len(frame); bit++ {
		damaged := slices.Clone(frame)
		damaged[bit/8] ^= 1 << (bit % 8)
		_, kind := decodeNDP(damaged, peerMAC)
		require.Contains(t, []Kind{Malformed, Foreign}, kind, "bit %d", bit)
	}
}

func FuzzNDPMessage(f *testing.F) {
	f.Add(ndpAnnouncements(peerMAC, vip6, true)[0].Payload, true)
	f.Add(ndpRequest(peerMAC, ourMAC, source6, vip6).Payload, true)
	f.Add(ndpNonceProbe(Broadcast, ourMAC, vip6, nonce).Payload, true)
	f.Add(ndpCopy(peerMAC, ourMAC, source6, vip6, nonce).Payload, true)
	f.Add([]byte{}, false)
	f.Fuzz(func(t *testing.T, b []byte, mend bool) {
		if mend && len(b) >= 64 {
			b[0], b[6], b[7], b[41] = 6<<4, ipv6ICMP, ndpHopLimit, 0
			binary.BigEndian.PutUint16(b[4:], uint16(len(b)-ipv6HeaderLen))
			b[42], b[43] = 0, 0
			source, _ := netip.AddrFromSlice(b[8:24])
			destination, _ := netip.AddrFromSlice(b[24:40])
			binary.BigEndian.PutUint16(b[42:], icmpv6Sum(source, destination, b[40:]))
		}
		m, kind := decodeNDP(b, peerMAC)
		if kind != Probe && kind != Claim {
			require.Zero(t, m)
			return
		}
		require.Len(t, m.MAC, MACLen)
		require.Equal(t, kind == Probe, m.Sender.IsUnspecified())
		require.False(t, m.Sender.Is4() || m.Target.Is4())
		if m.Reply {
			require.Equal(t, b[48:64], m.Sender.AsSlice())
			require.Equal(t, b[24:40], m.Target.AsSlice())
		} else {
			require.True(t, kind == Probe || slices.Equal(b[8:24], m.Sender.AsSlice()), "the sender")
			require.Equal(t, b[48:64], m.Target.AsSlice())
		}
		before := slices.Clone(m.MAC)
		clear(b)
		require.Equal(t, before, m.MAC, "the MAC does not share the buffer")
	})
}

// A host with several receive queues, or a bond, keeps the order of packets between two addresses only.
func TestNDPProbeAndRequestTakeOneWay(t *testing.T) {
	probe, request := ndpProbe(peerMAC, ourMAC, source6, vip6, peer6), ndpRequest(peerMAC, ourMAC, source6, peer6)
	const addresses = 8 // their place in the header
	require.Equal(t, request.To, probe.To)
	require.Equal(t, request.Payload[addresses:ipv6HeaderLen], probe.Payload[addresses:ipv6HeaderLen])
}
