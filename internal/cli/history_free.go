package cli

import (
	"context"
	"maps"
	"slices"

	"github.com/consul-vip/consul-vip/internal/operator"
	"github.com/consul-vip/consul-vip/internal/report/history"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// addFreeSince adds to the rows of free locks since when they have been free. The record tells that, unless its owner
// has died. Then the history does, if it can be read.
func (f *operatorFlags) addFreeSince(ctx context.Context, keys *kv.State, rows []operator.Status) {
	orphaned := map[string]*operator.Status{}
	for i, row := range rows {
		switch r := keys.Locks[row.VIP].Record.Orphaned(); {
		case row.State != kv.StatusFree:
		case r.At != nil:
			rows[i].Since = r.At
		case r.State == kv.RecordHeld:
			orphaned[row.VIP] = &rows[i]
		}
	}
	if len(orphaned) == 0 {
		return
	}
	journals, _ := history.Read(ctx, f.client, f.prefix) // the status is true without the time
	for addr, e := range history.Last(history.Merge(journals, keys, slices.Collect(maps.Keys(orphaned))...)) {
		if e.To == "" {
			orphaned[addr].Since = &e.Time
		}
	}
}
