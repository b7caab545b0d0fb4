package state

import (
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/assert"
)

// TestRemoteRanksBehindUnfit has a remote member with the best priority, and an unfit one with the worst.
func TestRemoteRanksBehindUnfit(t *testing.T) {
	for name, groups := range map[string]map[string][]string{"alone": {}, "in a group": {"g": {"a"}}} {
		remote := Member{VIPs: map[string]int{"a": 0}, Unfit: map[string][]string{}, Groups: groups}
		remote.MarkRemote("a")
		unfit := Member{VIPs: map[string]int{"a": MaxPriority}, Unfit: map[string][]string{}, Groups: groups}
		unfit.MarkUnfit("a", "down")
		unfit.RankLast()
		heldBy := func(node string) *State {
			return New(NewKeys("p"), api.KVPairs{
				{Key: "p/.members/remote", Session: "remote", Value: remote.Encode()},
				{Key: "p/.members/unfit", Session: "unfit", Value: unfit.Encode()},
				{Key: "p/a/.lock", Session: node, Value: Record{State: RecordHeld, Node: node, Session: node}.Encode()},
			}, 1)
		}
		assert.Equal(t, 1, heldBy("").Position("a", "remote"), name)
		assert.NoError(t, heldBy("unfit").Transfer("a", "unfit", time.Second).Reason, name)
		assert.ErrorIs(t, heldBy("remote").Transfer("a", "remote", 0).Reason, errRemote, name)
		assert.Contains(t, heldBy("remote").Situation("a"), "clients may not reach it on remote", name)
	}
}
