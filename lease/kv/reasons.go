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
		own := m.Reasons()
		r.ineligible[node] = own.Ineligible
		r.unfit[node] = own.Unfit
		r.warning[node] = own.Warning
		r.failing[node] = own.Failing
	}
	return r
}

// Reasons are the fields of a [Member] with the same names, as maps from a lock to its reason.
type Reasons struct{ Ineligible, Unfit, Warning, Failing map[string]string }

// Reasons indexes the member's reasons by lock.
func (m Member) Reasons() Reasons {
	return Reasons{byLock(m.Ineligible), byLock(m.Unfit), byLock(m.Warning), byLock(m.Failing)}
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
