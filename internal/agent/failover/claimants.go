package failover

import (
	"maps"
	"slices"
	"time"
)

// claimants says when each member was last heard to have the address or its lock. The zero value is ready to use.
type claimants map[string]time.Time

func (c *claimants) note(s station) {
	if *c == nil {
		*c = claimants{}
	}
	if s.node != "" {
		(*c)[s.node] = s.at
	}
}

// suspects returns the members whose release a bid must prove: the previous owner, and those that claimed the address shortly
// before its loss or since. The bid itself would not wait for an answer from behind a full queue.
func (e *Elector) suspects(previous station) []string {
	nodes, since := []string{previous.node}, e.standby.loss.Since.Add(-2*e.cluster.period())
	for _, node := range slices.Sorted(maps.Keys(e.standby.claimants)) {
		if node != previous.node && e.standby.claimants[node].After(since) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}
