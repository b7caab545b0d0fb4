package peer

import (
	"maps"
	"slices"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// UnreachableIn returns the addresses that a member cannot reach at their current owners, in order.
func UnreachableIn(s *kv.State) []kv.Unreachable {
	found := map[kv.Unreachable]bool{}
	for node := range s.Members {
		for _, u := range s.Members[node].Unreachable {
			if _, owner := s.Owner(u.VIP.String()); owner != "" && owner == u.Owner && !MayWait(s, u.VIP.String()) {
				found[u] = true
			}
		}
	}
	return slices.SortedFunc(maps.Keys(found), func(a, b kv.Unreachable) int { return a.VIP.Compare(b.VIP) })
}

// MayWait reports whether the holder of an address's lock may be waiting for a stranger. It then does not answer for the address,
// although its record may name no previous owner.
func MayWait(s *kv.State, vip string) bool {
	return len(OtherPrograms(s, vip)) > 0 || s.FailingMeans(vip).Kind == kv.Stranger
}
