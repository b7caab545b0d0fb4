package simulation

import (
	"encoding/json"
	"strings"

	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/history"
	"github.com/consul-vip/consul-vip/internal/cause"
	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
	"github.com/consul-vip/consul-vip/lease/state"
)

// judgeCauses checks that each reason for which an owner leaves has a cause, in the lock's record and in the owner's
// journal. The journal also has the reasons of owners that could write no record.
func (c *cluster) judgeCauses(change simconsul.Change, r state.Record) {
	if r.Reason != "" && r.Cause == "" && strings.HasPrefix(change.Reason, "txn") {
		c.violate("the reason %q in %s has no cause", r.Reason, change.Key)
	}
	if change.New == nil || !strings.HasPrefix(change.Key, history.Folder(c.keys.Folder())) {
		return
	}
	var j history.Journal
	if err := json.Unmarshal(change.New.Value, &j); err != nil {
		c.violate("%s is no journal: %v", change.Key, err)
	}
	for _, e := range j.Entries {
		if e.Kind == "left" && e.Cause == cause.Unknown {
			c.violate("the reason %q in %s has no cause", e.Detail, change.Key)
		}
	}
}
