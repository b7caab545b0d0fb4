package verdict

import (
	"fmt"
	"strings"

	"github.com/consul-vip/consul-vip/internal/lib/printable"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// Listed is how many addresses or hosts a sentence names.
const Listed = 10

// Removal is an address that a new configuration lacks.
type Removal struct {
	Address string
	Server  string // who serves it now; empty if nobody does, or if that is not known
	Allowed bool   // -remove names it, or it has never been used
}

// NewRemoval describes the removal of an address from a cluster. named says that -remove names the address.
func NewRemoval(keys *kv.State, address string, named bool) Removal {
	status, server := keys.Owner(address)
	if status == kv.StatusForeign {
		server = "another program"
	}
	return Removal{Address: address, Server: server, Allowed: named || Unusable(keys, address)}
}

// Unusable reports whether an address has no lock, and none of the members that want it has an interface for it. Nobody has ever
// reached such an address, which is most likely a typo.
func Unusable(keys *kv.State, address string) bool {
	if _, locked := keys.Locks[address]; locked || len(keys.Interests(address)) == 0 {
		return false
	}
	for _, i := range keys.Interests(address) {
		if keys.IneligibleMeans(address, i.Node).Kind != kv.NoInterface {
			return false
		}
	}
	return true
}

// Lines shows the addresses that come and go.
func Lines(added []string, removed []Removal) (lines []string) {
	for _, address := range added {
		lines = append(lines, "+ "+address)
	}
	for _, r := range removed {
		if r.Server == "" {
			lines = append(lines, "- "+r.Address)
		} else {
			lines = append(lines, fmt.Sprintf("- %s, which %s serves", r.Address, r.Server))
		}
	}
	if lines == nil {
		return []string{"No address comes or goes."}
	}
	return lines
}

// Refusal is a reason to change nothing.
type Refusal struct {
	Fault  string // a sentence without its capital and its period
	WayOut string // whole sentences
}

func (r Refusal) Error() string { return fmt.Sprintf("- %s.\n  %s", r.Fault, r.WayOut) }

// Unasked returns the refusal of the removals that are not allowed, and whether there are any.
func Unasked(removed []Removal) (_ Refusal, found bool) {
	var addresses, flags []string
	for _, r := range removed {
		if !r.Allowed {
			addresses = append(addresses, r.Address)
			flags = append(flags, "-remove="+r.Address)
		}
	}
	return Refusal{
		Fault:  "the new configuration lacks " + printable.List(addresses, Listed),
		WayOut: "If that is no mistake, add " + strings.Join(flags, " "),
	}, addresses != nil
}

// StillConfigured is the refusal of a -remove whose address the new configuration has.
func StillConfigured(address string) Refusal {
	return Refusal{Fault: "-remove names " + address + ", but the new configuration still has it", WayOut: "Delete it there, or leave out -remove."}
}
