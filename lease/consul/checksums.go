package consul

import (
	"hash/maphash"

	"github.com/consul-vip/consul-vip/lease/state"
)

// checksums stand for the keys of a list. They show that a snapshot was restored if the index has caught
// up before the watch could see it go back.
type checksums struct {
	index uint64 // of the list
	keys  map[string]revision
}

// revision is a value as it was written at an index.
type revision struct{ index, sum uint64 }

var checksumSeed = maphash.MakeSeed()

func checksumsOf(list state.List) checksums {
	c := checksums{list.Index, make(map[string]revision, len(list.Pairs))}
	for _, p := range list.Pairs {
		c.keys[p.Key] = revision{p.ModifyIndex, maphash.Bytes(checksumSeed, p.Value)}
	}
	return c
}

// contradict reports whether a key of a later list differs although it was not written since. In one history none does.
func (c checksums) contradict(list state.List) bool {
	for _, p := range list.Pairs {
		was, known := c.keys[p.Key]
		if known && p.ModifyIndex <= c.index && was != (revision{p.ModifyIndex, maphash.Bytes(checksumSeed, p.Value)}) {
			return true
		}
	}
	return false
}
