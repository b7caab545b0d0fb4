//go:build linux

package peer

import (
	"encoding/hex"
	"net"
	"net/netip"
	"os"
	"slices"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// Owner completes the owner of an address with an interface of this host.
func (l Local) Owner(o kv.Owner, name string, addr netip.Addr) kv.Owner {
	o.Interface = name
	o.MAC = l.MAC.String()
	o.MACs = kv.NewMACList(slices.DeleteFunc(FormatMACs(l.Identity.MACs), func(mac string) bool { return mac == o.MAC }))
	if source := l.Identity.Source(addr); source.IsValid() {
		o.Host = source.String()
	}
	return o
}

// Station returns the owner's host as the wire identifies it.
func Station(o kv.Owner) announcer.Host {
	addr, _ := netip.ParseAddr(o.Host)
	return announcer.Host{Addr: addr.Unmap(), MACs: ParseMACs(append([]string{o.MAC}, o.MACs.All()...))}
}

// InterfaceMAC returns the MAC of the owner's interface, or nil if the record has no valid one.
func InterfaceMAC(o kv.Owner) net.HardwareAddr {
	if macs := ParseMACs([]string{o.MAC}); len(macs) > 0 {
		return macs[0]
	}
	return nil
}

// Nonce returns the nonce that the frames of a handover carry, or the zero Nonce if the record has no valid one.
func Nonce(r kv.Record) (n announcer.Nonce) {
	if b, err := hex.DecodeString(r.Nonce); err == nil && len(b) == len(n) {
		copy(n[:], b)
	}
	return n
}

// MACsOf returns the MACs that a member or a former one has published.
func MACsOf(s *kv.State, node string) (macs []net.HardwareAddr) {
	for _, link := range lastDescriptionOf(s, node).Links {
		macs = append(macs, ParseMACs(link.MACs)...)
	}
	return macs
}

// ParseMACs returns the valid station addresses among texts, which anybody may have written to Consul.
func ParseMACs(texts []string) (macs []net.HardwareAddr) {
	for _, text := range texts {
		if mac, err := net.ParseMAC(text); err == nil && announcer.IsStation(mac) {
			macs = append(macs, mac)
		}
	}
	return macs
}

// FormatMACs is the inverse of [ParseMACs].
func FormatMACs(macs []net.HardwareAddr) (texts []string) {
	for _, mac := range macs {
		texts = append(texts, mac.String())
	}
	return texts
}

// ProcessOwner returns the part of the owner that all locks of this process share.
func ProcessOwner() kv.Owner {
	return kv.Owner{AllocID: os.Getenv("NOMAD_ALLOC_ID"), Job: os.Getenv("NOMAD_JOB_NAME")}
}
