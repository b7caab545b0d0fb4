package state

import "github.com/hashicorp/consul/api"

// New reads the keys below a prefix as they were at index. Keys with unknown
// names are left to their writers.
//
// Deprecated: Use [Next] with a nil State.
func New(keys Keys, pairs api.KVPairs, index uint64) *State {
	return Next(nil, keys, List{Pairs: pairs, Index: index})
}
