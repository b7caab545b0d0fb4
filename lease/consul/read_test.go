package consul

import (
	"net/http"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

const ipv6Lock = "p/fd77::100/.lock"

// refusingColons runs test with a client of a Consul that refuses colons in paths.
func refusingColons(t *testing.T, test func(*testing.T, *Client, *simconsul.Consul)) {
	synctest.Test(t, func(t *testing.T) {
		f := simconsul.New(t)
		f.RefusesColons = true
		client, closeClient := f.Client(Transport)
		defer closeClient()
		c := New(client, nil)
		defer c.Close()
		_, _, err := client.KV().Get(ipv6Lock, nil)
		require.ErrorContains(t, err, "invalid key name")
		test(t, c, f)
	})
}

func TestKeysOfAnIPv6Address(t *testing.T) {
	refusingColons(t, func(t *testing.T, c *Client, f *simconsul.Consul) {
		l, err := c.ReadLock(t.Context(), ipv6Lock)
		require.NoError(t, err)
		assert.Zero(t, l)

		f.Begin("s1", "consul-vip")
		record := kv.Record{State: kv.RecordHeld, Node: "h1"}
		index, err := c.Commit(t.Context(), Acquire(ipv6Lock, record.Encode(), "s1"))
		require.NoError(t, err)
		want := kv.Lock{Session: "s1", Index: index, Record: record}
		l, err = c.ReadLock(t.Context(), ipv6Lock)
		require.NoError(t, err)
		assert.Equal(t, want, l)

		s, err := c.List(t.Context(), kv.NewKeys("p"))
		require.NoError(t, err)
		assert.Equal(t, want, s.Locks["fd77::100"])
		require.NoError(t, c.DeleteUnchanged(t.Context(), ipv6Lock, index))
	})
}

// An owner would take a key that seems to be missing for the loss of its lock.
func TestUnreadableKeyIsNotMissing(t *testing.T) {
	refusingColons(t, func(t *testing.T, c *Client, f *simconsul.Consul) {
		for _, test := range []struct {
			status int
			body   string
			want   error
		}{
			{http.StatusOK, `{"Results":[]}`, ErrFiltered},
			{http.StatusOK, `{"Results":[null]}`, errNoConsul},
			{http.StatusOK, `{"Results":[{}]}`, errNoConsul},
			{http.StatusOK, `{"Results":[{"KV":{"Key":"another"}}]}`, errNoConsul},
			{http.StatusConflict, `{}`, errNoConsul},
		} {
			f.On(simconsul.Answer(test.status, "application/json", test.body))
			_, err := c.ReadLock(t.Context(), ipv6Lock)
			require.ErrorIs(t, err, test.want, test.body)
		}
	})
}
