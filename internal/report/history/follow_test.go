package history

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// followed returns the events of the next five minutes, in which no request may fail.
func (r *rig) followed(t *testing.T) (all []Event) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	for events, err := range Follow(ctx, r.store.(Watcher), "p", nil) {
		require.NoError(t, err)
		all = append(all, events...)
	}
	return all
}

// The journals and the keys are all that any command waits for.
func TestNoQueryWaitsUntilConsulCutsIt(t *testing.T) {
	recording(t, func(t *testing.T, r *rig) {
		r.consul.On(func(w http.ResponseWriter, q *http.Request) bool {
			const writeTimeout = 30 * time.Second
			if wait, _ := time.ParseDuration(q.URL.Query().Get("wait")); wait+wait/16 < writeTimeout {
				return false
			}
			time.Sleep(writeTimeout)
			w.WriteHeader(http.StatusBadGateway)
			return true
		})
		r.Acquired(Acquisition{Addr: address(1)})
		assert.Len(t, r.followed(t), 1)

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for _, err := range r.store.(*consul.Client).Follow(ctx, kv.NewKeys("p"), func() time.Duration { return 0 }, nil) {
			require.NoError(t, err)
		}
	})
}

func TestFollowNamesNoSuccessorThatGaveTheLockUp(t *testing.T) {
	recording(t, func(t *testing.T, r *rig) {
		r.Left(Departure{Addr: address(1), To: "h2"})
		events := r.followed(t)
		require.Len(t, events, 1)
		assert.Empty(t, events[0].To)
	})
}
