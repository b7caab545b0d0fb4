package lease

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/lease/state"
)

func TestAnOutdatedRecordDoesNotSayWhoHasTheAddress(t *testing.T) {
	const serving = -1
	for name, test := range map[string]struct {
		state    state.RecordState
		age      time.Duration
		restored bool
		want     []state.Before
	}{
		"transferred just now":        {state.RecordHandover, 0, false, nil},
		"transferred long ago":        {state.RecordHandover, time.Minute, false, []state.Before{{}}},
		"transferred, and restored":   {state.RecordHandover, 0, true, []state.Before{{}}},
		"in a handover":               {state.RecordHandover, serving, false, []state.Before{{Node: "h2"}}},
		"in a handover, and restored": {state.RecordHandover, serving, true, []state.Before{{Node: "h2"}, {}}},
		"released just now":           {state.RecordReleased, 0, false, nil},
		"released, and restored":      {state.RecordReleased, 0, true, []state.Before{{}}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(b *instance) {
				b.keeper.Contend(ours) // else a lock under the session would be an orphan
				time.Sleep(2 * time.Second)
				r := state.Record{State: test.state, Node: "h2"}
				if test.state == state.RecordHandover {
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
					time.Sleep(time.Second)
					require.NoError(t, b.consul.Restore(snapshot))
				}
				time.Sleep(time.Second)
				h := b.hold()
				assert.Equal(t, test.want, (<-h.held).Before)
				h.stops("done")
			})
		})
	}
}
