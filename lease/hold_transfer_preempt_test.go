package lease

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
)

// overtaken runs test with h1 holding a lock that h2 is to get, because it is better placed. Test ends
// when h2 has it.
func overtaken(t *testing.T, lock testLock, test func(b *instance, h, next *holdCall)) {
	bubble(t, func(b *instance) {
		h := b.holdLock(lock)
		h.acquired()
		o := b.second()
		next := o.holdLock(ours)
		test(b, h, next)
		h.ends(Transferred)
		next.stops("done")
		require.NoError(t, o.stop())
	})
}

// patient is a lock whose owner waits before it hands over to a better placed node.
func patient() testLock {
	low := ours
	low.Priority, low.PreemptDelay = 200, 10*time.Second
	return low
}

func TestPreempt(t *testing.T) {
	overtaken(t, patient(), func(_ *instance, _, next *holdCall) {
		came := time.Now()
		next.acquired()
		assert.WithinDuration(t, came.Add(patient().PreemptDelay), time.Now(), 500*time.Millisecond)
	})
}

// Consul's leader dies during the preemption delay. A transfer now would leave the address without an owner.
func TestPreemptWithoutALeader(t *testing.T) {
	overtaken(t, patient(), func(b *instance, h, next *holdCall) {
		synctest.Sleep(5 * time.Second)
		noLeader := simconsul.Answer(http.StatusInternalServerError, "text/plain", "No cluster leader")
		b.consul.On(func(w http.ResponseWriter, r *http.Request) bool {
			return !strings.HasPrefix(r.URL.Path, "/v1/agent/") && noLeader(w, r)
		})
		synctest.Sleep(12 * time.Second)
		assert.Empty(t, h.lost)
		b.consul.On(nil)
		next.acquired()
	})
}
