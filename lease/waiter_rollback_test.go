package lease

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// h2 owns the address when a snapshot brings back h1's record, whose session then ends.
func TestAnOwnerThatASnapshotErasedIsProbed(t *testing.T) {
	heldBy := func(node string) kv.Record { return kv.Record{State: kv.RecordHeld, Node: node} }
	var r rollback
	var last kv.Record
	for _, step := range []struct {
		what            string
		restored, index uint64
		holder          string
		want            []string
	}{
		{"before", 0, 90, "h2", []string{"h2"}},
		{"the index goes back, but the key stays", 95, 90, "h2", []string{"h2"}},
		{"the snapshot is restored", 50, 40, "h1", []string{"h1", "h2"}},
		{"its session ends", 50, 51, "h1", []string{"h1", "h2"}},
		{"another host has taken over", 50, 52, "h3", []string{"h3"}},
	} {
		l := kv.Lock{Record: heldBy(step.holder), Index: step.index}
		r.see(&kv.State{Restored: step.restored}, l, last)
		last = r.addTo(l.Record)
		var probed []string
		for _, b := range last.MayAnswer() {
			probed = append(probed, b.Node)
		}
		assert.ElementsMatch(t, step.want, probed, step.what)
	}
}
