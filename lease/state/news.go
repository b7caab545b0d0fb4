package state

import "maps"

// News says what is different in a [State].
type News struct {
	// All: the members, the drains, or what the State proves are others. That concerns every lock.
	All bool
	// Locks have another lock, pin or release request, or are in a group with such a lock. They are not told with All.
	Locks []string
}

// Since returns what is different in s compared with before, which may be nil. The share of locks
// that each member holds follows from all of them, and is no news for a single one.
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
			names, added[g] = append(names, g.Locks...), true
		}
	}
	eachDifference(s.Locks, before.Locks, Lock.sameWrite, add)
	eachDifference(s.Pins, before.Pins, func(a, b Pin) bool { return a == b }, add)
	eachDifference(s.Requests, before.Requests, func(a, b ReleaseRequest) bool { return a == b }, add)
	return News{Locks: names}
}

// eachDifference calls f for each key with which one map has another value than the other, or none.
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
