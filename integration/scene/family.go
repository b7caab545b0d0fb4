package scene

import (
	"bytes"
	"net"
	"net/netip"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// Family is what differs between the addresses of two families in a test.
type Family struct {
	Name string
	// Addr is the address of the scene with this number.
	Addr func(n int) netip.Addr
	// Claims are the frames in which a stranger claims an address.
	Claims map[string]func(mac net.HardwareAddr, vip netip.Addr) []byte
	// Harmless returns frames that claim nothing, or only nonsense.
	Harmless func(mac net.HardwareAddr, vip netip.Addr) [][]byte
}

// IPv4 is the family of most scenes.
var IPv4 = Family{
	Name: "IPv4",
	Addr: func(n int) netip.Addr { return Addr(10, 77, byte(16+n/250), byte(1+n%250)) },
	Claims: map[string]func(net.HardwareAddr, netip.Addr) []byte{
		"request": func(mac net.HardwareAddr, vip netip.Addr) []byte {
			return lab.Gratuitous(lab.ARPRequest, mac, vip).Frame()
		},
		"reply": func(mac net.HardwareAddr, vip netip.Addr) []byte {
			return lab.Gratuitous(lab.ARPReply, mac, vip).Frame()
		},
	},
	Harmless: func(mac net.HardwareAddr, vip netip.Addr) [][]byte {
		ask := lab.ARP{Operation: lab.ARPRequest, SenderMAC: mac, SenderIP: netip.MustParseAddr("10.77.0.99"), TargetIP: vip}
		return append(truncated(lab.Gratuitous(lab.ARPRequest, mac, vip).Frame()), lab.Probe(mac, vip).Frame(), ask.Frame())
	},
}

// IPv6 is the other family.
var IPv6 = Family{
	Name: "IPv6",
	Addr: func(n int) netip.Addr {
		a := lab.Subnet6.Addr().As16()
		a[13], a[14], a[15] = 1, byte(n/250), byte(1+n%250)
		return netip.AddrFrom16(a)
	},
	Claims: map[string]func(net.HardwareAddr, netip.Addr) []byte{
		"advertisement": func(mac net.HardwareAddr, vip netip.Addr) []byte { return lab.Advertisement(mac, vip).Frame() },
		"solicitation": func(mac net.HardwareAddr, vip netip.Addr) []byte {
			return lab.Solicitation(mac, vip, lab.Subnet6.Addr().Next()).Frame()
		},
	},
	Harmless: func(mac net.HardwareAddr, vip netip.Addr) [][]byte {
		claim := lab.Advertisement(mac, vip).Frame()
		forwarded, damaged := bytes.Clone(claim), bytes.Clone(claim)
		forwarded[14+7]--  // the hop limit
		damaged[14+40+2]++ // the checksum
		return append(truncated(claim), forwarded, damaged,
			lab.Solicitation(mac, netip.IPv6Unspecified(), vip).Frame(),
			lab.Solicitation(mac, netip.MustParseAddr("fd77::99"), vip).Frame())
	},
}

// Families are both of them.
var Families = []Family{IPv4, IPv6}

// Next returns an address that no other scene has.
func (f Family) Next() netip.Addr { return f.Addr(int(addresses.Add(1))) }

// truncated returns all beginnings of a frame.
func truncated(frame []byte) (beginnings [][]byte) {
	const header = 14 // less is no Ethernet frame
	for n := header; n < len(frame); n++ {
		beginnings = append(beginnings, frame[:n])
	}
	return beginnings
}

// InFamilies runs test in a scene with an address of each family.
func InFamilies(t *testing.T, test func(t *testing.T, s *Scene, f Family)) {
	t.Helper()
	for _, f := range Families {
		t.Run(f.Name, func(t *testing.T) { test(t, NewOfFamily(t, SharedLab(t), f), f) })
	}
}

// Hundreds returns a hundred addresses of each family. No scene has the same ones.
func Hundreds(third byte) (list []netip.Addr) {
	for i := range byte(100) {
		a := lab.Subnet6.Addr().As16()
		a[13], a[14], a[15] = 2, third, 1+i
		list = append(list, Addr(10, 77, third, 1+i), netip.AddrFrom16(a))
	}
	return list
}

// NewOfFamily prepares a scene with one address of a family in a lab.
func NewOfFamily(t *testing.T, w *lab.Lab, f Family) *Scene {
	t.Helper()
	return NewWith(t, w, EveryAddress, f.Next())
}

// NewDual prepares a scene with an address of each family.
func NewDual(t *testing.T, l *lab.Lab) *Scene {
	t.Helper()
	return NewWith(t, l, EveryAddress, IPv4.Next(), IPv6.Next())
}

// PrefixOf returns the prefix that has only this address.
func PrefixOf(vip netip.Addr) netip.Prefix { return netip.PrefixFrom(vip, vip.BitLen()) }

// Addr returns an IPv4 address.
func Addr(a, b, c, d byte) netip.Addr { return netip.AddrFrom4([4]byte{a, b, c, d}) }

// Addrs returns n addresses from 10.77.third.first on.
func Addrs(third, first byte, n int) []netip.Addr {
	var list []netip.Addr
	for i := range n {
		list = append(list, Addr(10, 77, third, first+byte(i)))
	}
	return list
}
