package peer

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

// Unreachable is an address for which its owner does not answer, although it does for its own.
type Unreachable struct {
	VIP   netip.Addr `json:"vip"`
	Owner string     `json:"owner"`
}

// Cause names the likely cause.
func (u Unreachable) Cause() string {
	return fmt.Sprintf("a hypervisor or switch probably lets %s send only from its own address (anti-spoofing, port security)", u.Owner)
}

// String describes the fault and its likely cause.
func (u Unreachable) String() string {
	return fmt.Sprintf("%s holds %s, but does not answer for it: %s", u.Owner, u.VIP, u.Cause())
}

// UnreachableIn returns the addresses that a member cannot reach at their current owners, in order.
func UnreachableIn(s *leasestate.State) []Unreachable {
	found := map[Unreachable]bool{}
	for node := range s.Members {
		for _, u := range descriptionOf(s, node).Unreachable {
			if _, owner := s.Owner(u.VIP.String()); owner != "" && owner == u.Owner && !MayWait(s, u.VIP.String()) {
				found[u] = true
			}
		}
	}
	return slices.SortedFunc(maps.Keys(found), func(a, b Unreachable) int { return a.VIP.Compare(b.VIP) })
}

// MayWait reports whether the holder of an address's lock may be waiting for a stranger. It then does not answer for the address,
// although its record may name no previous owner.
func MayWait(s *leasestate.State, vip string) bool {
	return len(OtherPrograms(s, vip)) > 0 || strings.HasPrefix(s.WhyFailing(vip), strangerAnswers)
}
