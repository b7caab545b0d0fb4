package simulation

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/internal/report/history"
	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// judgeCauses checks that each reason for which an owner leaves has a cause, in the lock's record and in the owner's
// journal. The journal also has the reasons of owners that could write no record.
func (c *cluster) judgeCauses(change simconsul.Change, r kv.Record) {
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
		if e.Kind == "left" && e.Cause == cause.Unknown && !strings.Contains(e.Detail, "a request to Consul had failed") {
			c.violate("the reason %q in %s has no cause", e.Detail, change.Key)
		}
	}
}

// causesOf has the causes that fit the first move after a kind of fault. Other kinds have several steps, or mislead
// the agents, so the cause and DOWN of their events are not judged.
var causesOf = map[string][]cause.Cause{
	"terminate":          {cause.Stop},
	"terminate for long": {cause.Stop},
	"kill":               {cause.DeadProcess},
	"kill for long":      {cause.DeadProcess},
	"pause":              {cause.DeadProcess},
	"crash":              {cause.DeadHost},
	"link down":          {cause.LostLink, cause.DeadHost},
	"interface deleted":  {cause.LostLink, cause.DeadHost},
	"move":               {cause.Requested},
	"move without a pin": {cause.Requested},
	"release":            {cause.Requested},
	"release and hold":   {cause.Requested},
	"drain":              {cause.Drain},
	"service dies":       {cause.FailedCheck},
	"service warns":      {cause.Warning},
	"session destroyed":  {cause.RemovedLock},
	"key deleted":        {cause.RemovedLock},
	"key overwritten":    {cause.RemovedLock},
	"lock unlocked":      {cause.RemovedLock},
	"stranger":           {cause.Conflict},
	"forged claim":       {cause.Conflict},
}

// fitsFault reports whether a cause fits a kind of fault. The departure before a vacancy has the cause.
func fitsFault(c cause.Cause, kind string) bool {
	return c == cause.Vacant || slices.Contains(causesOf[kind], c)
}
