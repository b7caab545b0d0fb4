package lease

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
)

// Consul answers the queries for the keys, but creates no session.
func TestContactWithoutASession(t *testing.T) {
	bubble(t, func(b *instance) {
		b.consul.On(simconsul.Only("/v1/session/create", simconsul.Answer(http.StatusForbidden, "text/plain", "Permission denied")))
		synctest.Sleep(10 * time.Second)
		c := b.process.Contact()
		require.Empty(t, c.Session)
		require.NoError(t, c.Err)
		require.ErrorContains(t, c.Refused, "Permission denied")
		b.consul.On(nil)
		synctest.Sleep(20 * time.Second)
		require.NoError(t, b.process.Contact().Refused)
	})
}

// TestContact follows what an agent knows of Consul, before and during an outage that ends
// its session, and after it.
func TestContact(t *testing.T) {
	bubble(t, func(b *instance) {
		require.Equal(t, Contact{}, b.process.Contact(), "nothing has run yet")
		synctest.Sleep(20 * time.Second)
		c := b.process.Contact()
		require.NotEmpty(t, c.Node)
		require.Equal(t, b.consul.Sessions()[0], c.Session)
		require.LessOrEqual(t, c.Left, ttl-Margin)
		require.Greater(t, c.Left, ttl-Margin-2*longestRenewInterval)
		require.WithinDuration(t, time.Now(), c.Answered, longestRenewInterval)
		require.Zero(t, c.FailingSince)
		require.NoError(t, c.Err)

		down := time.Now()
		b.consul.On(simconsul.Answer(http.StatusInternalServerError, "text/plain", "No cluster leader"))
		synctest.Sleep(15 * time.Second)
		out := b.process.Contact()
		require.Equal(t, c.Session, out.Session)
		require.Less(t, out.Left, c.Left-9*time.Second, "the deadline stays where it is")
		require.False(t, out.Answered.After(down.Add(6*time.Second)), "the query under way is still answered")
		require.WithinDuration(t, down, out.FailingSince, 6*time.Second)
		require.ErrorContains(t, out.Err, "No cluster leader")
		since := out.FailingSince

		synctest.Sleep(ttl)
		out = b.process.Contact()
		require.Empty(t, out.Session)
		require.Zero(t, out.Left)
		require.Equal(t, c.Node, out.Node)
		require.Equal(t, since, out.FailingSince, "it is the first failure")

		b.consul.On(nil)
		synctest.Sleep(20 * time.Second)
		out = b.process.Contact()
		require.NotEmpty(t, out.Session)
		require.NotEqual(t, c.Session, out.Session)
		require.Zero(t, out.FailingSince)
		require.NoError(t, out.Err)
	})
}

func TestContactRemembersTheLastOutage(t *testing.T) {
	for status, outage := range map[int]bool{http.StatusInternalServerError: true, http.StatusForbidden: false} {
		bubble(t, func(b *instance) {
			synctest.Sleep(time.Minute)
			b.answerAll(status)
			synctest.Sleep(20 * time.Second)
			assert.Zero(t, b.process.Contact().LastOutage, "it has not ended")
			b.answerAll(0)
			synctest.Sleep(time.Minute)
			last := b.process.Contact().LastOutage
			assert.Equal(t, outage, last.Until.Sub(last.From) > 10*time.Second, "%v", last)
		})
	}
}
