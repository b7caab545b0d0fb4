package kv

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// Group is a set of locks that members want on one node. See [Member.Groups].
type Group struct {
	Name string
	// Locks are ordered by address. If members disagree, the list has the locks of all their definitions. Callers share the
	// slice and must not change it.
	Locks []string
	// Disagreement tells people how the members disagree about the group, or is empty. While the members disagree, the group's
	// locks are ranked one by one. A member without any of the locks has no opinion.
	Disagreement string
}

// groups are what the member keys say about groups. The zero value has none.
type groups struct {
	byName   map[string]*Group
	of       map[string]*Group // by lock; of several groups, the agreed group or else the first by name
	disputed bool              // the members disagree about at least one group
}

func newGroups(members map[string]Member) groups {
	g := groups{byName: map[string]*Group{}, of: map[string]*Group{}}
	nodes := slices.Sorted(maps.Keys(members))
	definedBy := map[string]string{}
	for _, node := range nodes {
		for name, locks := range members[node].Groups {
			if name != "" && len(locks) > 0 {
				definedBy[name] = cmp.Or(definedBy[name], node)
				g.define(name, locks, definedBy[name], node)
			}
		}
	}
	wantedBy := map[string][]*Group{}
	for _, name := range slices.Sorted(maps.Keys(g.byName)) {
		group := g.byName[name]
		slices.SortFunc(group.Locks, compareNames)
		for _, lock := range group.Locks {
			wantedBy[lock] = append(wantedBy[lock], group)
		}
	}
	for _, node := range nodes {
		g.findDisputes(node, members[node])
	}
	for lock, all := range wantedBy {
		g.of[lock] = all[max(slices.IndexFunc(all, (*Group).agreed), 0)]
	}
	return g
}

func (g *Group) agreed() bool { return g.Disagreement == "" }

// define adds a node's definition of a group. first is the node whose definition came first.
func (g *groups) define(name string, locks []string, first, node string) {
	set := func(locks []string) []string { return slices.Compact(slices.Sorted(slices.Values(locks))) }
	locks = set(locks)
	switch group := g.byName[name]; {
	case group == nil:
		g.byName[name] = &Group{Name: name, Locks: locks}
	case !slices.Equal(group.Locks, locks):
		g.dispute(group, fmt.Sprintf("%s and %s have different addresses in it", first, node))
		group.Locks = set(append(group.Locks, locks...))
	}
}

// findDisputes marks a group as disputed if a member has one of its locks in no group, or in another.
func (g *groups) findDisputes(node string, m Member) {
	if len(g.byName) == 0 {
		return
	}
	in := byLock(m.Groups)
	ineligible := byLock(m.Ineligible)
	for _, group := range g.byName {
		for _, lock := range group.Locks {
			_, contends := m.VIPs[lock]
			_, configured := ineligible[lock]
			switch {
			case !group.agreed(), in[lock] == group.Name:
			case in[lock] != "":
				g.dispute(group, fmt.Sprintf("%s has %s in group %s", node, lock, in[lock]))
			case !contends && !configured:
			default:
				g.dispute(group, fmt.Sprintf("%s has %s in no group", node, lock))
			}
		}
	}
}

// dispute notes the first disagreement about a group.
func (g *groups) dispute(group *Group, how string) {
	g.disputed = true
	group.Disagreement = cmp.Or(group.Disagreement, how)
}

// together returns the group with which a lock is placed, or nil if it is placed alone.
func (g groups) together(lock string) *Group {
	if group := g.of[lock]; group != nil && group.agreed() {
		return group
	}
	return nil
}

// Groups returns all groups that members define, by name.
func (s *State) Groups() (all []Group) {
	for _, name := range slices.Sorted(maps.Keys(s.groups.byName)) {
		all = append(all, *s.groups.byName[name])
	}
	return all
}

// Group returns the group with a name, and whether a member defines it.
func (s *State) Group(name string) (Group, bool) { return found(s.groups.byName[name]) }

// GroupOf returns the group of a lock, and whether a member has the lock in one.
func (s *State) GroupOf(lock string) (Group, bool) { return found(s.groups.of[lock]) }

func found(g *Group) (Group, bool) {
	if g == nil {
		return Group{}, false
	}
	return *g, true
}

// Together returns the locks that are placed with a lock, including itself. Callers must not change
// the slice.
func (s *State) Together(lock string) []string {
	if g := s.groups.together(lock); g != nil {
		return g.Locks
	}
	return []string{lock}
}

// Owners returns the nodes that hold locks of a group, by name. With more than one node, the group is apart.
func (s *State) Owners(g Group) []string {
	var nodes []string
	for _, lock := range g.Locks {
		if _, node := s.Owner(lock); node != "" && !slices.Contains(nodes, node) {
			nodes = append(nodes, node)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// pinnedNodes returns the nodes to which locks of a group are pinned, in the order of the locks.
func (s *State) pinnedNodes(g *Group) (nodes []string) {
	for _, lock := range g.Locks {
		if node := s.Pins[lock].Node; node != "" && node != Nobody && !slices.Contains(nodes, node) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// findGroupPins notes the node to which each group is pinned, which is the pin of the group's lowest pinned address. A pin to
// nobody concerns only its own lock.
func (s *State) findGroupPins() {
	s.groupPins = map[*Group]string{}
	for lock, pin := range s.Pins {
		if g := s.groups.together(lock); g != nil && s.groupPins[g] == "" && pin.Node != "" && pin.Node != Nobody {
			s.groupPins[g] = s.pinnedNodes(g)[0]
		}
	}
}

// groupRemarks tell people what is wrong with a group as a whole.
func (s *State) groupRemarks(g *Group) (remarks []string) {
	if !g.agreed() {
		remarks = append(remarks, fmt.Sprintf("members disagree about group %s: %s", g.Name, g.Disagreement))
	}
	owners := s.Owners(*g)
	if len(owners) > 1 {
		remarks = append(remarks, fmt.Sprintf("group %s is apart, on %s", g.Name, enumerate(owners)))
	}
	missing := slices.DeleteFunc(slices.Clone(g.Locks), func(lock string) bool {
		status, _ := s.Owner(lock)
		return status == StatusHeld || status == StatusUnknown
	})
	if len(owners) > 0 && len(missing) > 0 {
		remarks = append(remarks, fmt.Sprintf("group %s is served without %s", g.Name, enumerate(missing)))
	}
	if pinned := s.pinnedNodes(g); len(pinned) > 1 {
		remarks = append(remarks, fmt.Sprintf("the pins of group %s contradict each other: %s", g.Name, enumerate(pinned)))
	}
	return remarks
}

// allGroupRemarks returns the remarks of each group, which all its locks repeat.
func (s *State) allGroupRemarks() map[*Group][]string {
	all := map[*Group][]string{}
	for _, g := range s.groups.byName {
		all[g] = s.groupRemarks(g)
	}
	return all
}
