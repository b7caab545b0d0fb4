// Package peer encodes and decodes what hosts publish about themselves in Consul: the [Owner] in a lock's
// record and the [Description] in a member key. It does no I/O and starts no goroutine.
package peer

import (
	"encoding/hex"
	"net"
	"net/netip"
	"os"
	"slices"

	"github.com/consul-vip/consul-vip/announcer"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

// Owner describes the holder of a lock: the fields of the record that package lease does not know.
type Owner struct {
	// Interface has the address. The successor sends ready to MAC, and expects released from it.
	Interface string `json:"interface,omitempty"`
	MAC       string `json:"mac,omitempty"`
	// MACs are the host's other MACs from which the kernel may answer.
	MACs []string `json:"macs,omitempty"`
	// Host is the host's own address on the interface, in the subnet of the VIP if there is one. A kernel
	// answers requests in order, so an answer for Host and none for the VIP proves the release.
	Host string `json:"host,omitempty"`
	// Under Nomad: the allocation and the job that the instance runs as.
	AllocID string `json:"alloc_id,omitempty"`
	Job     string `json:"job,omitempty"`
}

// DecodeOwner returns the owner of a record. Fields that are missing, or not text,
// are empty: another version or another program may have written them.
func DecodeOwner(encoded leasestate.Owner) Owner {
	var o Owner
	_ = encoded.Decode(&o)
	return o
}

// ProcessOwner returns the part of the owner that all locks of this process share.
func ProcessOwner() Owner {
	return Owner{AllocID: os.Getenv("NOMAD_ALLOC_ID"), Job: os.Getenv("NOMAD_JOB_NAME")}
}

// On completes the owner of an address with an interface of this host.
func (o Owner) On(name string, here Local, addr netip.Addr) Owner {
	o.Interface, o.MAC = name, here.MAC.String()
	o.MACs = slices.DeleteFunc(FormatMACs(here.Identity.MACs), func(mac string) bool { return mac == o.MAC })
	if source := here.Identity.Source(addr); source.IsValid() {
		o.Host = source.String()
	}
	return o
}

// Encode returns the owner as a record holds it.
func (o Owner) Encode() leasestate.Owner {
	encoded, _ := leasestate.NewOwner(o) // cannot fail: all fields are text
	return encoded
}

// Station returns the owner's host as the wire identifies it. An older instance may not publish all fields.
func (o Owner) Station() announcer.Host {
	addr, _ := netip.ParseAddr(o.Host)
	return announcer.Host{Addr: addr.Unmap(), MACs: ParseMACs(append([]string{o.MAC}, o.MACs...))}
}

// InterfaceMAC returns the MAC of the owner's interface, or nil if the record has no valid one.
func (o Owner) InterfaceMAC() net.HardwareAddr {
	if macs := ParseMACs([]string{o.MAC}); len(macs) > 0 {
		return macs[0]
	}
	return nil
}

// Nonce returns the nonce that the frames of a handover carry. An older instance writes none.
func Nonce(r leasestate.Record) (n announcer.Nonce) {
	if b, err := hex.DecodeString(r.Nonce); err == nil && len(b) == len(n) {
		copy(n[:], b)
	}
	return n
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
