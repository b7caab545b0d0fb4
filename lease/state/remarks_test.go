package state

import (
	"testing"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/assert"
)

func TestNoRemarkRepeatsAnother(t *testing.T) {
	remarks := func(reason string, other *api.KVPair) []string {
		lock := &api.KVPair{Key: "p/a/.lock", Value: Record{State: RecordReleased, Node: "h1", Reason: reason}.Encode()}
		return New(NewKeys("p"), api.KVPairs{lock, other}, 1).Remarks("a")
	}
	pin := &api.KVPair{Key: "p/a/pin", Value: []byte(Nobody)}
	down := &api.KVPair{Key: "p/.members/h1", Value: []byte(`{"ineligible":{"the link is down":["a"]}}`), Session: "s1"}
	assert.Equal(t, []string{"released by h1", "pinned to nobody"}, remarks("released: pinned to nobody", pin))
	assert.Equal(t, []string{"released by h1: release requested", "pinned to nobody"}, remarks("released: release requested", pin))
	assert.Equal(t, []string{"released by h1", "no members; h1 cannot take it: the link is down"}, remarks("the link is down", down))
}
