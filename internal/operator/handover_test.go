package operator

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/lease/kv"
)

const (
	pinKey     = "p/" + vip + "/pin"
	releaseKey = "p/" + vip + "/release"
)

// rankedTrio makes h1, h2 and h3 members, ranked in this order.
func (f cluster) rankedTrio() {
	for i, node := range []string{"h1", "h2", "h3"} {
		f.Begin("of-"+node, "consul-vip")
		f.Put("p/.members/"+node, fmt.Sprintf(`{"node":%q,"vips":{%q:%d}}`, node, vip, i), "of-"+node)
	}
}

func TestHandOver(t *testing.T) {
	for name, test := range map[string]struct {
		pin, to        string
		request, owner string
	}{
		"to a chosen node":        {to: "h3", request: "h1 to h3", owner: "h3"},
		"to the best placed node": {request: "h1 to h2", owner: "h2"},
		"while it is pinned":      {pin: "h1", to: "h3", request: "h1 to h3", owner: "h3"},
	} {
		t.Run(name, func(t *testing.T) {
			operated(t, func(ctx context.Context, o *Operator, f cluster) {
				f.rankedTrio()
				f.hold("h1")
				if test.pin != "" {
					f.Put(pinKey, test.pin, "")
				}
				after(time.Second, func() {
					assert.Nil(t, f.Get(pinKey), "a command that is killed now would leave a pin")
					assert.Equal(t, test.request, string(f.Get(releaseKey).Value))
					f.Delete(releaseKey)
					f.hold(test.owner)
				})
				out, err := o.HandOver(ctx, vip, test.to)
				require.NoError(t, err)
				assert.Equal(t, Outcome{VIP: vip, From: "h1", State: kv.StatusHeld, Node: test.owner, Took: time.Second}, out)
			})
		})
	}
}

func TestHandOverToTheOwnerUnpins(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.rankedTrio()
		f.hold("h1")
		f.Put(pinKey, "h1", "")
		out, err := o.HandOver(ctx, vip, "h1")
		require.NoError(t, err)
		assert.Equal(t, "h1", out.Node)
		assert.Nil(t, f.Get(pinKey))
		assert.Nil(t, f.Get(releaseKey))
	})
}

func TestHandOverWithoutAnOwner(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.rankedTrio()
		f.Put(pinKey, kv.Nobody, "")
		after(time.Second, func() { assert.Nil(t, f.Get(pinKey)); f.hold("h1") })
		after(2*time.Second, func() { assert.Equal(t, "h1 to h3", string(f.Get(releaseKey).Value)); f.hold("h3") })
		out, err := o.HandOver(ctx, vip, "h3")
		require.NoError(t, err)
		assert.Equal(t, Outcome{VIP: vip, State: kv.StatusHeld, Node: "h3", Took: 2 * time.Second}, out)
	})
}

func TestHandOverRefused(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.rankedTrio()
		f.hold("h1")
		f.Put(pinKey, "h1", "")
		f.On(func(_ http.ResponseWriter, r *http.Request) bool {
			assert.Equal(t, http.MethodGet, r.Method, "nothing is written")
			return false
		})
		_, err := o.HandOver(ctx, vip, "h4")
		require.ErrorContains(t, err, "h4 does not contend")
		f.Put(lockKey, "", "foreign")
		_, err = o.HandOver(ctx, vip, "h2")
		require.ErrorContains(t, err, "another program holds its lock")
	})
}

// The owner does not react. However the command's wait ends, it leaves no request in Consul.
func TestHandOverThatDoesNotHappen(t *testing.T) {
	for want, happens := range map[string]func(cluster){
		"not done yet: h1 holds it (release requested from h1 to h3); time is up": func(cluster) {},

		"h3 does not contend":                       func(f cluster) { f.Delete("p/.members/h3") },
		"h3 is drained":                             func(f cluster) { f.Put("p/.drain/h3", "", "") },
		"another client has overridden the request": func(f cluster) { f.Put(pinKey, "h1", "") },
		"did not go to h3: h2 holds it":             func(f cluster) { f.hold("h2") },
	} {
		operated(t, func(ctx context.Context, o *Operator, f cluster) {
			f.rankedTrio()
			f.hold("h1")
			after(time.Second, func() { happens(f) })
			_, err := o.HandOver(ctx, vip, "h3")
			require.ErrorContains(t, err, want)
			assert.Nil(t, f.Get(releaseKey), want)
		})
	}
}
