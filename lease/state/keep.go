package state

import "slices"

// AllowsKeeping reports whether node may continue to serve the address from the hold whose record had this Keep:
// no other node holds the lock, and the next one that does will know of that hold.
func (l Lock) AllowsKeeping(node, keep string) bool {
	r := l.Record
	if keep == "" || (l.Session != "" && (r.Session != l.Session || r.Node != node)) {
		return false
	}
	return slices.ContainsFunc(r.PreviousOwners().All(), func(b Before) bool { return b.Keep == keep })
}
