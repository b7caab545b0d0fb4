package lease

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
)

// If the token may no longer read the lock, the owner does not conclude that it was deleted. But it serves only for a
// limited time.
func TestAnOwnerThatCannotSeeItsLock(t *testing.T) {
	bubble(t, func(b *instance) {
		h := b.hold()
		h.acquired()
		b.consul.On(simconsul.Only("/v1/kv/p/", simconsul.Filtered))
		b.consul.Put("p/other", "wakes the watch", "")
		synctest.Sleep(ttl - 5*time.Second)
		require.Empty(t, h.lost)
		b.consul.On(nil)
		synctest.Sleep(time.Minute)
		require.Empty(t, h.lost)

		b.consul.On(simconsul.Only("/v1/kv/p/", simconsul.Filtered))
		b.consul.Put("p/other", "wakes the watch", "")
		began := time.Since(b.start)
		assert.InDelta(t, ttl, <-h.lost-began, float64(5*time.Second))
		require.ErrorIs(t, h.ends(LockLost), ErrLockLost)
		b.consul.On(nil)
	})
}

// The Consul agent reports the check under the token of the registration.
func TestRegistersAgainWithANewToken(t *testing.T) {
	const register, session = "PUT /v1/agent/service/register", "PUT /v1/session/create"
	bubble(t, func(b *instance) {
		h := b.hold()
		h.acquired()
		synctest.Sleep(time.Minute)
		require.Equal(t, 1, b.consul.Count(register))
		b.consul.On(simconsul.Only("/v1/agent/service/register", simconsul.Answer(500, "text/plain", "")))
		b.token.Set()
		synctest.Sleep(time.Minute)
		n := b.consul.Count(register)
		assert.Greater(t, n, 2, "it is tried again until it works")
		b.consul.On(nil)
		synctest.Sleep(time.Minute)
		assert.Equal(t, n+1, b.consul.Count(register))
		assert.Equal(t, 1, b.consul.Count(session))
		h.stops("done")
	})
}

// A refused transaction does not say whether a permission is missing, so the permissions are checked.
func TestRefusedTransactionChecksThePermissions(t *testing.T) {
	bubble(t, func(b *instance) {
		h := b.hold()
		h.acquired()
		h.stops("done")
		synctest.Sleep(time.Minute)
		n := b.consul.Count("POST " + simconsul.AuthorizePath)
		b.consul.On(simconsul.Only("/v1/txn", simconsul.Answer(409, "application/json", `{"Errors":[{"OpIndex":1,"What":"Permission denied"}]}`)))
		h = b.hold()
		synctest.Sleep(time.Minute)
		assert.Greater(t, b.consul.Count("POST "+simconsul.AuthorizePath), n)
		b.consul.On(nil)
		h.acquired()
		h.stops("done")
	})
}
