package kv

import "maps"

// News says what is different in a [State].
type News struct {
	// All says that every lock is concerned: the members, the drains, the History or the ACL filter have changed.
	All bool
	// Locks are the locks whose key, pin or release request has changed, and the rest of their groups. It is empty with All.
	Locks []string
}

// Since returns what is different in s compared with before, which may be nil. A change of one lock also shifts the members'
// shares, and so the ranking of other locks. Since does not report these other locks.
func (s *State) Since(before *State) News {
	switch {
	case s == before:
		return News{}
	case before == nil, s.History != before.History, s.Filtered != before.Filtered,
		!s.sameMembers(before), !maps.Equal(s.Drains, before.Drains), !maps.Equal(s.unheard, before.unheard):
		return News{All: true}
	}
	var names []string
	added := map[*Group]bool{}
	add := func(name string) {
		switch g := s.groups.together(name); {
		case g == nil:
			names = append(names, name)
		case !added[g]:
			names = append(names, g.Locks...)
			added[g] = true
		}
	}
	eachDifference(s.Locks, before.Locks, Lock.sameWrite, add)
	eachDifference(s.Pins, before.Pins, func(a, b Pin) bool { return a == b }, add)
	eachDifference(s.Requests, before.Requests, func(a, b ReleaseRequest) bool { return a == b }, add)
	return News{Locks: names}
}

// eachDifference calls f for each key that is in only one of the maps, or has different values.
func eachDifference[V any](now, before map[string]V, same func(a, b V) bool, f func(key string)) {
	for key, v := range now {
		if was, known := before[key]; !known || !same(v, was) {
			f(key)
		}
	}
	for key := range before {
		if _, there := now[key]; !there {
			f(key)
		}
	}
}
