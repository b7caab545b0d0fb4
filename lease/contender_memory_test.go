package lease

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/lease/kv"
)

func TestOnlyAReplacementLearnsTheOwnersOfAClosedContender(t *testing.T) {
	var m ownerMemory
	held := kv.Record{State: kv.RecordHeld, Node: "h2", Silent: []kv.Before{{Node: "h3"}}}
	m.put("a", held, 0)
	m.put("b", held, 0)
	assert.Empty(t, m.take("c", 0), "another lock")
	assert.Equal(t, []kv.Before{{Node: "h2"}, {Node: "h3"}}, m.take("a", ownerMemoryLasts-1))
	assert.Empty(t, m.take("b", ownerMemoryLasts), "too late")

	m.put("c", held, ownerMemoryLasts)
	assert.Empty(t, m.take("b", ownerMemoryLasts), "a later Close revives nothing")
}
