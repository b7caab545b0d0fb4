package netif

import (
	"bytes"
	"maps"
	"slices"
)

// changedBonds compares the previous state of a link, last, with its new state l. It returns the indexes of the bonds whose
// ports have changed as a result.
//
// A port's carrier changes first, and the bond reacts up to its polling interval (miimon) later. Each of these steps counts as
// a change, because an announcement that is sent before the last step may leave through the port that has failed.
func changedBonds(last, l link, removed bool) (bonds []int) {
	if last.bondState.active != l.bondState.active {
		bonds = append(bonds, l.index)
	}
	left := last.bonded && (removed || last.master != l.master)
	if left {
		bonds = append(bonds, last.master)
	}
	// Compare the MACs too, because a bond in the mode balance-alb swaps the MACs of two ports instead of reporting which port is
	// active.
	same := last.master == l.master && last.up() == l.up() && last.bondState.port == l.bondState.port && bytes.Equal(last.mac, l.mac)
	if l.bonded && !same && !removed {
		bonds = append(bonds, l.master)
	}
	return bonds
}

// carriedBy returns the indexes of the links whose frames may leave through one of the given bonds: the bonds themselves, and
// all VLANs, bridges and the like above them.
func carriedBy(links map[int]link, bonds []int) []int {
	carried := map[int]bool{}
	for todo := slices.Clone(bonds); len(todo) > 0; todo = todo[1:] {
		l, known := links[todo[0]]
		if !known || carried[l.index] {
			continue
		}
		carried[l.index] = true
		if l.port || l.bonded {
			todo = append(todo, l.master)
		}
		for _, above := range links {
			if above.lower == l.index {
				todo = append(todo, above.index)
			}
		}
	}
	return slices.Sorted(maps.Keys(carried))
}
