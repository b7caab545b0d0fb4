package kv

import (
	"maps"
	"slices"
)

// reasons indexes the members' reasons by node and by lock. The member keys list locks by reason,
// and searching a list of the maximum size for each lock would take minutes.
type reasons struct{ ineligible, unfit, warning, failing map[string]map[string]string }

func newReasons(members map[string]Member) reasons {
	r := reasons{map[string]map[string]string{}, map[string]map[string]string{}, map[string]map[string]string{}, map[string]map[string]string{}}
	for node, m := range members {
		r.ineligible[node] = byLock(m.Ineligible)
		r.unfit[node] = byLock(m.Unfit)
		r.warning[node] = byLock(m.Warning)
		r.failing[node] = byLock(m.Failing)
	}
	return r
}

// byLock inverts a map from reasons to locks. Of several reasons for a lock, the last in order wins.
func byLock(locks map[string][]string) map[string]string {
	all := map[string]string{}
	for _, reason := range slices.Sorted(maps.Keys(locks)) {
		for _, name := range locks[reason] {
			all[name] = reason
		}
	}
	return all
}
