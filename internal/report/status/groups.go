package status

import (
	"maps"
	"slices"
)

// Group is a group of this host's configuration, with what the keys say about it.
type Group struct {
	Name      string   `json:"name"`
	Addresses []string `json:"addresses"`
	// Owners are the nodes that hold its addresses. With more than one, the group is apart.
	Owners []string `json:"owners"`
	// Disagreement says how the members disagree about it. Meanwhile its addresses are placed one by one.
	Disagreement string `json:"disagreement,omitempty"`
}

// AddGroups lists the groups of the addresses. Call it after the last Add.
func (s *Snapshot) AddGroups() {
	addresses := map[string][]string{}
	for i := range s.Addresses {
		if a := &s.Addresses[i]; a.Group != "" {
			addresses[a.Group] = append(addresses[a.Group], a.VIP)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(addresses)) {
		g := Group{Name: name, Addresses: addresses[name], Owners: []string{}}
		if s.Keys != nil {
			published, _ := s.Keys.Group(name)
			g.Owners = append(g.Owners, s.Keys.Owners(published)...)
			g.Disagreement = published.Disagreement
		}
		s.Groups = append(s.Groups, g)
	}
}

// ofGroup makes one series for each group.
func ofGroup(value func(Group) float64) func(*Snapshot, adder) {
	return func(s *Snapshot, add adder) {
		for _, g := range s.Groups {
			add(value(g), g.Name)
		}
	}
}

// addGroupAddresses makes one series for each address of each group.
func addGroupAddresses(s *Snapshot, add adder) {
	for _, g := range s.Groups {
		for _, vip := range g.Addresses {
			add(1, g.Name, vip)
		}
	}
}
