package consul

import (
	"hash/maphash"

	"github.com/hashicorp/consul/api"
)

// checksums are those of the values in a list, by key and ModifyIndex. They show that a snapshot was
// restored if the index has caught up before the watch could see it go back.
type checksums map[revision]uint64

// revision is a key as it was written at an index.
type revision struct {
	key   string
	index uint64
}

var checksumSeed = maphash.MakeSeed()

func checksumsOf(pairs api.KVPairs) checksums {
	sums := make(checksums, len(pairs))
	for _, p := range pairs {
		sums[revision{p.Key, p.ModifyIndex}] = maphash.Bytes(checksumSeed, p.Value)
	}
	return sums
}

// contradict reports whether a list has another value for one of the revisions. In one history none has.
func (c checksums) contradict(pairs api.KVPairs) bool {
	for _, p := range pairs {
		if sum, known := c[revision{p.Key, p.ModifyIndex}]; known && sum != maphash.Bytes(checksumSeed, p.Value) {
			return true
		}
	}
	return false
}
