package lease

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/lease/kv"
)

func TestAnOutdatedRecordDoesNotSayWhoHasTheAddress(t *testing.T) {
	const serving = -1
	for name, test := range map[string]struct {
		state    kv.RecordState
		age      time.Duration
		restored bool
		want     []kv.Before
		vacant   bool
	}{
		"transferred just now":        {kv.RecordHandover, 0, false, nil, false},
		"transferred long ago":        {kv.RecordHandover, time.Minute, false, nil, true},
		"released long ago":           {kv.RecordReleased, time.Minute, false, nil, true},
		"transferred, and restored":   {kv.RecordHandover, 0, true, []kv.Before{{}}, false},
		"in a handover":               {kv.RecordHandover, serving, false, []kv.Before{{Node: "h2"}}, false},
		"in a handover, and restored": {kv.RecordHandover, serving, true, []kv.Before{{Node: "h2"}, {}}, false},
		"released just now":           {kv.RecordReleased, 0, false, nil, false},
		"released, and restored":      {kv.RecordReleased, 0, true, []kv.Before{{}}, false},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(b *instance) {
				b.process.Contend(ours.parts()) // else a lock under the session would be an orphan
				synctest.Sleep(2 * time.Second)
				r := kv.Record{State: test.state, Node: "h2"}
				if test.state == kv.RecordHandover {
					r.From, r.Node, r.Session = "h2", "h1", b.session("h1")
				}
				if test.age != serving {
					r.At = new(time.Now().Add(-test.age))
				}
				b.consul.Put(lockKey, string(r.Encode()), r.Session)
				if test.restored {
					snapshot := b.consul.Snapshot()
					b.consul.Advance(100)
					b.consul.Put(lockKey, `{"state":"held","node":"h3"}`, "")
					synctest.Sleep(time.Second)
					require.NoError(t, b.consul.Restore(snapshot))
				}
				synctest.Sleep(time.Second)
				h := b.hold()
				held := h.acquired()
				assert.Equal(t, test.want, held.acquired.Before)
				assert.Equal(t, test.vacant, held.acquired.Vacant)
				h.stops("done")
			})
		})
	}
}

// The owner must probe before it binds, and that may fail.
func TestAVacantLockIsNotServedBeforeItIsBound(t *testing.T) {
	bubble(t, func(b *instance) {
		b.consul.Put(lockKey, `{"state":"released","node":"h2","at":"1999-01-01T00:00:00Z"}`, "")
		served := func() string {
			synctest.Sleep(time.Second)
			s, _ := b.process.State()
			return s.ServedBy(vip)
		}
		b.run(ours, func(_ context.Context, h *Hold) Result {
			assert.Empty(t, served())
			h.Bound(0)
			assert.Equal(t, "h1", served())
			return Result{}
		})
	})
}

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
