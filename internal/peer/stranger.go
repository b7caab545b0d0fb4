package peer

import (
	"fmt"
	"net"
	"slices"

	"github.com/consul-vip/consul-vip/internal/lib/printable"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// StrangerError is what the holder of a lock reports while a stranger blocks its takeover.
func StrangerError(mac net.HardwareAddr) error {
	return kv.Meaning{Kind: kv.Stranger, MAC: mac.String()}.Wrap(fmt.Errorf("another machine answers for the address, with the MAC %s", mac))
}

// OtherProgramError is what a member reports while another program has bound an address to an interface of its host. It does not
// name the address, so that thousands of them share one reason and one meaning in the member's key.
func OtherProgramError(ifname string) error {
	return kv.Meaning{Kind: kv.OtherProgram, Interface: ifname}.Wrap(fmt.Errorf("the address is already bound to %s by another program", ifname))
}

// HasOtherProgram reports whether a member's key says that another program has bound an address on its host. s may be nil.
func HasOtherProgram(s *kv.State, vip, node string) bool {
	return s != nil && s.IneligibleMeans(vip, node).Kind == kv.OtherProgram
}

// OtherPrograms returns the members for which [HasOtherProgram] is true, in order.
func OtherPrograms(s *kv.State, vip string) (nodes []string) {
	if s == nil {
		return nil
	}
	for node, m := range s.Members {
		if len(m.Ineligible) > 0 && HasOtherProgram(s, vip, node) {
			nodes = append(nodes, node)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// SecondOwners returns the members on which another program has an address that an agent serves elsewhere, in order. An address
// on lo does not count: the servers behind a load balancer with direct routing have it there, and answer no ARP for it.
func SecondOwners(s *kv.State, vip string) []string {
	owner := s.ServedBy(vip)
	if owner == "" || Awaited(s, vip) != "" {
		return nil
	}
	return slices.DeleteFunc(OtherPrograms(s, vip), func(node string) bool {
		return node == owner || s.IneligibleMeans(vip, node).Interface == "lo"
	})
}

// Awaited names the program or the machine that has an address while the members wait for it, as a part of a sentence. It is
// empty if they wait for none.
func Awaited(s *kv.State, vip string) string {
	record := s.Locks[vip].Record
	nodes := OtherPrograms(s, vip)
	failing := s.FailingMeans(vip)
	blocks := failing.Kind == kv.Stranger
	switch status, _ := s.Owner(vip); {
	case status == kv.StatusForeign, s.Pin(vip) == kv.Nobody, s.ServedBy(vip) != "" && !blocks:
		return ""
	case len(nodes) > 0:
		return "keepalived or another program on " + printable.List(nodes, printable.Few)
	case blocks:
		return "the machine with the MAC " + failing.MAC
	case record.State == kv.RecordContested && len(s.Contenders(vip)) > 0:
		return "the machine with the MAC " + record.Contested.MAC
	}
	return ""
}
