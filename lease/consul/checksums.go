package consul

import (
	"hash/maphash"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// checksums remember the values of a list, to detect a restored snapshot. The index alone does not show a restore if new
// writes have raised it to its old value before the watch asks again.
type checksums struct {
	index uint64 // Consul's index of the list
	keys  map[string]revision
}

// revision is a value as it was written at an index.
type revision struct{ index, sum uint64 }

var checksumSeed = maphash.MakeSeed()

func checksumsOf(list kv.List) checksums {
	c := checksums{list.Index, make(map[string]revision, len(list.Pairs))}
	for _, p := range list.Pairs {
		c.keys[p.Key] = revision{p.ModifyIndex, maphash.Bytes(checksumSeed, p.Value)}
	}
	return c
}

// contradict reports whether a later list has a changed key whose index claims no new write. Only a restore can cause that.
func (c checksums) contradict(list kv.List) bool {
	for _, p := range list.Pairs {
		was, known := c.keys[p.Key]
		if known && p.ModifyIndex <= c.index && was != (revision{p.ModifyIndex, maphash.Bytes(checksumSeed, p.Value)}) {
			return true
		}
	}
	return false
}
