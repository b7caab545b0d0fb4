package operator

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
)

// attach makes an agent the owner of an address that comes from h1, and that its hook has not attached yet.
func (f cluster) attach(node string) {
	f.Put(lockKey, fmt.Sprintf(`{"state":"held","node":%q,"session":"of-%[1]s","attaching":true,"moved":{"from":"h1"}}`, node), "of-"+node)
}

// giveUp publishes that an agent's hook has failed too often.
func (f cluster) giveUp(node string) {
	f.Put("p/.members/"+node, fmt.Sprintf(`{"node":%q,"vips":{%q:1101},"failing":{"hook a: 500":[%[2]q]},"warning":{"hook a: 500":[%[2]q]},`+
		`"meanings":{"hook a: 500":{"kind":"unattached"}}}`, node, vip), "of-"+node)
}

func TestCommandsWaitForTheHook(t *testing.T) {
	const limit = 15 * time.Second
	commands := map[string]func(context.Context, *Operator) error{
		"move":      func(ctx context.Context, o *Operator) error { _, err := o.HandOver(ctx, vip, "h2"); return err },
		"move -pin": func(ctx context.Context, o *Operator) error { _, err := o.Move(ctx, vip, "h2"); return err },
		"release":   func(ctx context.Context, o *Operator) error { _, err := o.Release(ctx, vip); return err },
		"drain":     func(ctx context.Context, o *Operator) error { _, err := o.Drain(ctx, "h1"); return err },
	}
	for story, test := range map[string]struct {
		happens func(cluster) // 25 s after the hook has begun
		err     string
		takes   time.Duration
	}{
		"it succeeds":      {func(f cluster) { f.hold("h2") }, "", 26 * time.Second},
		"it fails":         {func(f cluster) { f.giveUp("h2") }, "failing on h2: hook a: 500", 26*time.Second + limit},
		"it never ends":    {func(cluster) {}, "the acquired hook has not finished", time.Second + longestAttachment},
		"Consul goes down": {func(f cluster) { f.On(simconsul.Only("/v1/kv", simconsul.Answer(500, "text/plain", "no leader"))) }, "Consul does not answer", 26*time.Second + limit},
	} {
		for name, command := range commands {
			t.Run(name+", "+story, func(t *testing.T) {
				operated(t, func(_ context.Context, o *Operator, f cluster) {
					f.rankedTrio()
					f.hold("h1")
					after(time.Second, func() { f.attach("h2") })
					after(26*time.Second, func() { test.happens(f) })
					ctx, cancel := o.WithPatience(context.Background(), limit, errTime)
					defer cancel()
					began := time.Now()
					err := command(ctx, o)
					assert.WithinRange(t, time.Now(), began.Add(test.takes), began.Add(test.takes+10*time.Second)) // a watch notices an outage late
					if test.err == "" {
						require.NoError(t, err)
						return
					}
					require.ErrorIs(t, err, errTime)
					require.ErrorContains(t, err, test.err)
				})
			})
		}
	}
}

func TestCommandsEndWhileTheHostsTakeTurns(t *testing.T) {
	const limit, turn = 20 * time.Second, 15 * time.Second
	operated(t, func(_ context.Context, o *Operator, f cluster) {
		f.rankedTrio()
		f.hold("h1")
		for i := range 6 {
			node := []string{"h2", "h3"}[i%2]
			begins := time.Second + time.Duration(i)*turn
			after(begins, func() { f.join(node); f.attach(node) })
			after(begins+turn-100*time.Millisecond, func() { f.giveUp(node) })
		}
		ctx, cancel := o.WithPatience(context.Background(), limit, errTime)
		defer cancel()
		began := time.Now()
		_, err := o.Drain(ctx, "h1")
		require.ErrorIs(t, err, errTime)
		assert.InDelta(t, 2*turn+limit, time.Since(began), float64(2*time.Second))
		time.Sleep(6 * turn) // until the hosts have had their turns
	})
}

func TestARepeatedCommandWaitsForTheHook(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.rankedTrio()
		f.attach("h2")
		after(time.Second, func() { f.hold("h2") })
		out, err := o.HandOver(ctx, vip, "h2")
		require.NoError(t, err)
		assert.Equal(t, time.Second, out.Took)

		f.attach("h2")
		_, err = o.Drain(ctx, "h3")
		require.NoError(t, err, "it has never had the address")
		_, err = o.Drain(ctx, "h1")
		require.ErrorIs(t, err, ErrPending)
	})
}

func TestHandOverThatIsHandedBack(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.rankedTrio()
		f.hold("h1")
		after(time.Second, func() { f.Delete(releaseKey); f.attach("h2") })
		after(4*time.Second, func() { f.giveUp("h2"); f.attach("h1") })
		_, err := o.HandOver(ctx, vip, "h2")
		require.ErrorContains(t, err, "did not go to h2: h1 holds it")
		require.ErrorContains(t, err, "h2 has a warning: hook a: 500")
	})
}

// The provider may have failed for only a moment, and a script for the owner's maintenance names no node.
func TestTheOnlyOtherNodeTriesItsHookAgain(t *testing.T) {
	for name, command := range map[string]func(context.Context, *Operator) (Outcome, error){
		"move":     func(ctx context.Context, o *Operator) (Outcome, error) { return o.HandOver(ctx, vip, "") },
		"move -to": func(ctx context.Context, o *Operator) (Outcome, error) { return o.HandOver(ctx, vip, "h2") },
		"release":  func(ctx context.Context, o *Operator) (Outcome, error) { return o.Release(ctx, vip) },
	} {
		operated(t, func(ctx context.Context, o *Operator, f cluster) {
			f.join("h1")
			f.join("h2")
			f.hold("h1")
			f.giveUp("h2")
			after(time.Second, func() { f.hold("h2") })
			_, err := command(ctx, o)
			require.NoError(t, err, name)
		})
	}
}
