package lease

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/operator"
	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

func TestOperatorMoves(t *testing.T) {
	pair(t, ours, func(b, _ *instance, h, next *holdCall, _ *Hold) {
		client, closeIdle := b.consul.NewClient(consul.Transport)
		defer closeIdle()
		out, err := operator.New(consul.New(client, nil), "p").Move(context.Background(), vip, "")
		require.NoError(t, err)
		assert.Equal(t, operator.Outcome{VIP: vip, From: "h1", State: kv.StatusHeld, Node: "h2"}, out, "no time passes in the bubble")
		assert.Equal(t, "h2", string(b.consul.Get("p/"+vip+"/pin").Value))
		h.ends(Transferred)
		next.acquired()
	})
}

func TestOperatorHandsOver(t *testing.T) {
	pair(t, ours, func(b, _ *instance, h, next *holdCall, _ *Hold) {
		client, closeIdle := b.consul.NewClient(consul.Transport)
		defer closeIdle()
		out, err := operator.New(consul.New(client, nil), "p").HandOver(context.Background(), vip, "h2")
		require.NoError(t, err)
		assert.Equal(t, operator.Outcome{VIP: vip, From: "h1", State: kv.StatusHeld, Node: "h2"}, out)
		assert.Nil(t, b.consul.Get(requestKey))
		require.ErrorIs(t, h.ends(Transferred), kv.ErrMoved)
		next.acquired()
	})
}

// Unlike a release, a move that Consul refuses leaves the address where it is.
func TestRefusedMoveKeepsTheLock(t *testing.T) {
	pair(t, ours, func(b, _ *instance, h, next *holdCall, _ *Hold) {
		refuse := simconsul.Answer(http.StatusConflict, "application/json", `{"Errors":[{"OpIndex":2,"What":"invalid session"}]}`)
		b.consul.On(simconsul.Only("/v1/txn", func(w http.ResponseWriter, r *http.Request) bool {
			return strings.Contains(body(r), lockKey) && refuse(w, r)
		}))
		b.consul.Put(requestKey, "h1 to h2", "")
		synctest.Sleep(time.Minute)
		b.consul.On(nil)
		assert.Nil(t, b.consul.Get(requestKey), "the request was accepted")
		assert.Empty(t, h.lost)
		assert.Empty(t, next.held)
		_ = h.release("done")
	})
}
