package kv

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/internal/lib/printable"
)

// Nobody is the value of a pin with which no node may hold the lock.
const Nobody = "-"

// ErrIncomplete says that an answer is not known because Consul has left out keys: see [State.Filtered].
var ErrIncomplete = errors.New("the list is incomplete: the ACL token may not read all keys")

// State is everything below the prefix at one index of Consul's. It is immutable
// and safe for concurrent use.
type State struct {
	// Index is Consul's index of the list. A State does not show a write of the same
	// History that has a higher index.
	Index uint64
	// History counts how often the Index of a consistent read went back. That happens when
	// a snapshot is restored or the servers are replaced, but also when the latest change was
	// a deletion, whose tombstone Consul removes after 15 minutes. Indexes compare only within
	// one History. Each process counts for itself.
	History uint64
	// Restored is the first Index that this process has seen of this History, or 0 in the first History. A key that was not
	// written after Restored may have had later values, which Consul has forgotten.
	Restored uint64
	// Filtered says that Consul has left out keys that the ACL token may not read. So nothing follows from a missing key: a
	// lock may exist and be held ([State.LockKnown]), and a node may be a member, be drained or have a pin. Consul does not set
	// Filtered for the anonymous token.
	Filtered bool
	Count    int                       // the number of keys, including keys with unknown names
	Locks    map[string]Lock           // by name
	Members  map[string]Member         // by node; only members that have a session
	Former   map[string]Former         // by node; members whose session has ended
	Drains   map[string]Drain          // by node
	Pins     map[string]Pin            // by name
	Requests map[string]ReleaseRequest // by name

	keys      Keys
	ignored   []string       // the keys with unknown names, for Strays
	roster    func() *roster // computed on first use
	rankings  rankings       // orders of the roster's candidates, each computed on first use
	groups    groups
	interests func() map[string][]Interest // computed on first use
	groupPins map[*Group]string
	remarks   func() map[*Group][]string // computed on first use
	reasons   func() reasons             // computed on first use
	retrying  func() bool                // computed on first use
	members   map[string]uint64          // the ModifyIndex of each key in Members
	unheard   map[string]bool            // the members that may be dead; see MayBeDead
}

// Lock is a lock's key. The zero Lock is a key that does not exist.
type Lock struct {
	Session string // the holder's session; empty if the lock is free
	Index   uint64 // the key's ModifyIndex
	Record  Record
}

// sameWrite reports whether a key is unchanged between two States of one History.
func (l Lock) sameWrite(o Lock) bool { return l.Index == o.Index && l.Session == o.Session }

// Pin allows a lock to one node only.
type Pin struct {
	Node  string // the node or Nobody; a pin with an empty value has no effect
	Index uint64 // the key's ModifyIndex
}

// Drain allows a node no lock.
type Drain struct {
	Index uint64 // the key's ModifyIndex
}

// ReleaseRequest asks a node to release a lock once, if it holds it.
type ReleaseRequest struct {
	Node  string // the key's value: a node, or the result of [RequestTo]
	Index uint64 // the key's ModifyIndex
}

// RequestTo returns the value of a release request that names the successor, such as "h1 to h2".
func RequestTo(owner, successor string) string { return owner + " to " + successor }

// List is Consul's answer to a list of the keys below a prefix.
type List struct {
	Pairs    api.KVPairs
	Index    uint64
	History  uint64
	Filtered bool // keys were left out
}

// Next returns the State of a list that came after last, which may be nil. It returns last itself if nothing has changed. It
// reuses unchanged records, because parsing thousands of them would dominate the cost of each change.
func Next(last *State, keys Keys, list List) *State {
	s := &State{
		Index: list.Index, History: list.History, Filtered: list.Filtered, Count: len(list.Pairs), keys: keys,
		Locks: make(map[string]Lock, len(list.Pairs)), Members: map[string]Member{}, Former: map[string]Former{}, Drains: map[string]Drain{},
		Pins: map[string]Pin{}, Requests: map[string]ReleaseRequest{},
		members: map[string]uint64{}, unheard: map[string]bool{},
	}
	// Another history may have used the same index for another value.
	follows := last != nil && last.History == s.History && last.keys == keys
	if follows {
		s.Restored = last.Restored
	} else if s.History > 0 {
		s.Restored = s.Index
	}
	if !follows {
		last = &State{}
	}
	s.remarks = sync.OnceValue(s.allGroupRemarks)
	s.retrying = sync.OnceValue(s.findRetry)
	s.reasons = sync.OnceValue(func() reasons { return newReasons(s.Members) })
	for _, p := range list.Pairs {
		s.add(p, last)
	}
	s.addDeleted(last)
	if follows && s.equal(last) {
		return last
	}
	s.findUnheard()
	if follows && s.sameMembers(last) {
		s.groups = last.groups
		s.roster = last.roster
		s.interests = last.interests
	} else {
		s.readMembers()
	}
	s.findGroupPins()
	s.rankings = newRankings(s)
	return s
}

// readMembers prepares the groups, the interests and the roster, which depend only on the member keys.
func (s *State) readMembers() {
	members := s.Members
	all := newGroups(s.Members)
	s.groups = all
	s.interests = sync.OnceValue(func() map[string][]Interest { return newInterests(members) })
	s.roster = sync.OnceValue(func() *roster { return newRoster(members, all) })
}

// sameMembers reports whether s and last have the same members, with the same values.
func (s *State) sameMembers(last *State) bool {
	return maps.Equal(s.members, last.members) && maps.EqualFunc(s.Members, last.Members, func(a, b Member) bool { return a.Session == b.Session })
}

// equal reports whether no key has changed since last. It compares indexes, so both must be of one History.
func (s *State) equal(last *State) bool {
	return s.Index == last.Index && s.Filtered == last.Filtered && s.Count == last.Count &&
		maps.EqualFunc(s.Locks, last.Locks, Lock.sameWrite) &&
		s.sameMembers(last) && maps.Equal(s.Drains, last.Drains) &&
		maps.Equal(s.Pins, last.Pins) && maps.Equal(s.Requests, last.Requests)
}

func (s *State) add(p *api.KVPair, last *State) {
	dir, base, ok := s.keys.split(p.Key)
	switch {
	case !ok || base == "" || printable.Line(p.Key) != p.Key:
		s.ignore(p)
	case dir == membersDir:
		s.addMember(base, p, last)
	case dir == drainDir:
		s.Drains[base] = Drain{p.ModifyIndex}
	case base == lockBase:
		s.addLock(dir, p, last)
	case base == pinBase:
		s.Pins[dir] = Pin{text(p), p.ModifyIndex}
	case base == releaseBase:
		s.Requests[dir] = ReleaseRequest{text(p), p.ModifyIndex}
	default:
		s.ignore(p)
	}
}

func (s *State) addMember(node string, p *api.KVPair, last *State) {
	if p.Session == "" {
		f, known := last.Former[node]
		if !known || f.Index != p.ModifyIndex {
			f = Former{Index: p.ModifyIndex}
			f.Member, _ = parseMember(p.Value)
		}
		s.Former[node] = f
		return
	}
	m, known := last.Members[node]
	if !known || m.Session != p.Session || last.members[node] != p.ModifyIndex {
		if m, known = parseMember(p.Value); !known {
			return
		}
	}
	m.Session = p.Session // the key's session counts, not the value's
	s.Members[node] = m
	s.members[node] = p.ModifyIndex
}

// maxDeleted is how many members are remembered after their keys were deleted. Without a limit the list would grow for ever,
// because hosts may be replaced under new names.
const maxDeleted = 100

// addDeleted adds to Former the members whose keys were deleted since last, or before.
func (s *State) addDeleted(last *State) {
	known := func(node string) bool {
		_, member := s.Members[node]
		_, former := s.Former[node]
		return member || former
	}
	for node, m := range last.Members {
		if !known(node) {
			s.Former[node] = Former{Member: m}
		}
	}
	for node, f := range last.Former {
		if len(s.Former) < maxDeleted && !known(node) {
			s.Former[node] = Former{Member: f.Member}
		}
	}
}

// Remembering returns s with more entries in Former: the members of last whose keys were deleted, unless forgotten is true for
// them. A member whose key is gone may still serve without Consul. last is the previous result, or nil. Remembering returns
// last if nothing has changed.
func (s *State) Remembering(last *State, forgotten func(node string) bool) *State {
	if last == nil {
		return s
	}
	next := *s
	next.Former = maps.Clone(s.Former)
	maps.DeleteFunc(next.Former, func(_ string, f Former) bool { return f.Index == 0 })
	next.addDeleted(last)
	maps.DeleteFunc(next.Former, func(node string, f Former) bool { return f.Index == 0 && forgotten(node) })
	if s.History == last.History && s.equal(last) && len(next.Former) == len(last.Former) {
		return last
	}
	return &next
}

func (s *State) addLock(name string, p *api.KVPair, last *State) {
	l, known := last.Locks[name]
	if !known || l.Session != p.Session || l.Index != p.ModifyIndex {
		l = NewLock(p)
	}
	s.Locks[name] = l
}

// NewLock reads the key of a lock.
func NewLock(p *api.KVPair) Lock {
	return Lock{Session: p.Session, Index: p.ModifyIndex, Record: ParseRecord(p.Value)}
}

// text cleans a value that a person has typed, perhaps with a newline at its end.
func text(p *api.KVPair) string { return strings.TrimSpace(printable.Line(string(p.Value))) }

// Pin returns the only node that may hold a lock, [Nobody], or an empty string if every node may hold the lock. A lock without
// a pin of its own has its group's pin.
func (s *State) Pin(name string) string {
	return cmp.Or(s.Pins[name].Node, s.groupPins[s.groups.together(name)])
}

// Drained reports whether a node may hold no lock.
func (s *State) Drained(node string) bool {
	_, drained := s.Drains[node]
	return drained
}

// Unheard returns the mark for a member whose host does not answer, or nil if node is no member.
func (s *State) Unheard(node string) *Unheard {
	if _, member := s.Members[node]; !member {
		return nil
	}
	return &Unheard{node, s.members[node]}
}

// StillUnheard returns u if the member has not written its key since u was made, and otherwise nil.
func (s *State) StillUnheard(u *Unheard) *Unheard {
	if u == nil || s.members[u.Node] != u.Member {
		return nil
	}
	return u
}

// MayBeDead reports whether a record names a member as [Unheard], and the member has not written its key since. A member that
// may be dead is nobody's successor.
func (s *State) MayBeDead(node string) bool { return s.unheard[node] }

// findUnheard notes the members that may be dead, after all keys were added.
func (s *State) findUnheard() {
	for _, l := range s.Locks {
		if u := s.StillUnheard(l.Record.Unheard); u != nil {
			s.unheard[u.Node] = true
		}
	}
}

// LockKnown reports whether s tells the state of a lock: its key is there, or no key
// is missing.
func (s *State) LockKnown(name string) bool {
	_, there := s.Locks[name]
	return there || !s.Filtered
}

// SessionsOf lists the sessions that hold a key in the name of node.
func (s *State) SessionsOf(node string) []string {
	var ids []string
	if m, ok := s.Members[node]; ok {
		ids = append(ids, m.Session)
	}
	for _, l := range s.Locks {
		if l.Session != "" && l.Record.Node == node && !slices.Contains(ids, l.Session) {
			ids = append(ids, l.Session)
		}
	}
	return ids
}
