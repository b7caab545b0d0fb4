package simulation

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	manyHosts = 20
	manyAddrs = 200
)

// TestManyHosts has twenty hosts share two hundred addresses, ten each. Then one of them crashes, and
// the others share what it had.
func TestManyHosts(t *testing.T) {
	needsOverlay(t)
	if race || testing.Short() {
		t.Skip("takes long, and minutes with the race detector; other tests run the same code with it")
	}
	synctest.Test(t, func(t *testing.T) {
		c := newPlain(plainConfig(manyAddrs), manyHosts)
		var before map[string]int
		crashes := kind{name: "crash of one of many", machine: true, begin: func(c *cluster, f fault) (end func()) {
			before = c.spread()
			return crash(c, f)
		}}
		c.run([][]fault{{{number: 1, kind: &crashes, lasts: 5 * time.Second}}})
		require.Empty(t, c.failures.String())
		require.Len(t, before, manyHosts)
		for name, n := range before {
			assert.InDelta(t, manyAddrs/manyHosts, n, 3, name)
		}
		moves := 0
		for _, n := range c.moves() {
			moves += n
		}
		assert.Equal(t, manyAddrs+before["h1"], moves, "only the addresses of the dead host move")
	})
}
