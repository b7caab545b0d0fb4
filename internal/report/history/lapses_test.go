package history

import (
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// lockAt returns keys in which the lock of the first address was last written at an index.
func lockAt(index uint64, session, record string, more ...*api.KVPair) *kv.State {
	pair := &api.KVPair{Key: "p/10.0.0.1/.lock", Session: session, Value: []byte(record), ModifyIndex: index}
	return kv.Next(nil, kv.NewKeys("p"), kv.List{Pairs: append(more, pair), Index: index})
}

const heldByH2 = `{"state":"held","node":"h2","session":"s2","ttl":"30s"`

// lapsedAt is the entry of a member that saw the lock free. until is 0 for no limit.
func lapsedAt(ms, until int) entry {
	e := entry{Kind: lapsed, Time: at(ms), Cause: cause.Unknown, Detail: detailLapsed, Addresses: []string{"10.0.0.1"}}
	if until > 0 {
		e.Until = at(until)
	}
	return e
}

func TestAMemberNotesALockThatStaysFree(t *testing.T) {
	standby := &api.KVPair{Key: "p/.members/h1", Session: "s1", Value: []byte(`{"node":"h1","vips":{"10.0.0.1":100},"failover":["10.0.0.1"]}`)}
	limited, noLimit := []entry{lapsedAt(0, 30000).atIndex(7)}, []entry{lapsedAt(0, 0).atIndex(7)}
	for name, tt := range map[string]struct {
		then *kv.State
		want []entry
	}{
		"its owner has died":         {lockAt(7, "", heldByH2+`}`), limited},
		"its successor has died":     {lockAt(7, "", `{"state":"handover","from":"h2","node":"h3","ttl":"30s"}`), limited},
		"a previous owner is slower": {lockAt(7, "", heldByH2+`,"before":[{"node":"h3","ttl":"1m"}]}`), []entry{lapsedAt(0, 60000).atIndex(7)}},
		"its owner may keep it":      {lockAt(7, "", heldByH2+`,"keep":"0123"}`), noLimit},
		"a previous owner may":       {lockAt(7, "", heldByH2+`,"silent":[{"node":"h3","keep":"0123"}]}`), noLimit},
		"a standby may stand in":     {lockAt(7, "", heldByH2+`}`, standby), noLimit},
		"hooks move the address":     {lockAt(7, "", heldByH2+`,"unbound":true}`), noLimit},
		"its owner released it":      {lockAt(7, "", `{"state":"released","node":"h2"}`), nil},
		"another member took it":     {lockAt(7, "s3", `{"state":"held","node":"h3","session":"s3"}`), nil},
	} {
		var ls lapses
		var b batch
		ls.observe(lockAt(6, "s2", heldByH2+`}`), false, at(-60000))
		for _, ms := range []int{0, 2999, 3000, 60000} {
			ls.observe(tt.then, false, at(ms))
			added, next := ls.note(&b, at(ms))
			assert.Equal(t, tt.want != nil && ms == 3000, added, "%s, at %d ms", name, ms)
			if tt.want != nil {
				assert.Equal(t, max(at(3000).Sub(at(ms)), 0), next, "%s, at %d ms", name, ms)
			}
		}
		assert.Equal(t, tt.want, b.finish(), name)
	}
}

func TestALapseThatWasSeenLateSaysSo(t *testing.T) {
	var started, reconnected lapses
	reconnected.observe(lockAt(6, "s2", heldByH2+`}`), false, at(-60000))
	for ls, missed := range map[*lapses]bool{&started: false, &reconnected: true} {
		var b batch
		ls.observe(lockAt(7, "", heldByH2+`}`), missed, noon)
		ls.note(&b, noon.Add(time.Minute))
		assert.Equal(t, []entry{lapsedAt(0, 30000).atIndex(7).saying(detailLapsedBefore)}, b.finish())
	}
}
