package lease

import (
	"errors"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
	"github.com/consul-vip/consul-vip/lease/consul"
)

// timed runs test with a Consul whose TTLs run out.
func timed(t *testing.T, seed uint64, test func(t *testing.T, c *simconsul.Cluster)) {
	t.Helper()
	watched(t, func(t *testing.T) {
		c := simconsul.NewCluster(simconsul.Config{Rand: rand.New(rand.NewPCG(seed, 2))})
		defer c.Close()
		test(t, c)
	})
}

// withToken sends requests with an ACL token.
type withToken struct {
	http.RoundTripper
	token string
}

func (w withToken) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("X-Consul-Token", w.token)
	return w.RoundTripper.RoundTrip(r)
}

// on runs a Process with this Consul agent. Its token is the node's name.
func on(t *testing.T, a *simconsul.Agent, checkTTL time.Duration) *instance {
	t.Helper()
	b := &instance{t: t, start: time.Now().Add(1), contenders: map[string]*Contender{}}
	client := a.Client(func(base http.RoundTripper) http.RoundTripper { return consul.Transport(withToken{base, a.Node}) })
	b.process = New(Config{
		Client: consul.New(client, nil), Prefix: "p", Service: "s", SessionTTL: ttl, CheckTTL: checkTTL, Version: "v",
		Logger: hclog.NewNullLogger(), Now: func() time.Duration { return time.Since(b.start) },
	})
	b.runKeeper()
	return b
}

func TestASessionAlthoughConsulIsSlow(t *testing.T) {
	for name, slow := range map[string]struct {
		path     string
		took     time.Duration
		checkTTL time.Duration
	}{
		"every answer":           {"", 2 * time.Second, 5 * time.Second},
		"the session":            {"/v1/session/create", 4700 * time.Millisecond, 5 * time.Second},
		"the session, check 2 s": {"/v1/session/create", 1600 * time.Millisecond, 2 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			timed(t, 1, func(t *testing.T, c *simconsul.Cluster) {
				a := c.Agent("h1")
				a.SetFate(func(r simconsul.Request) simconsul.Fate {
					if !strings.HasPrefix(r.Path, slow.path) {
						return simconsul.Fate{}
					}
					return simconsul.Fate{AnswerDelay: slow.took}
				})
				b := on(t, a, slow.checkTTL)
				h := b.hold()
				synctest.Sleep(3 * time.Minute)
				assert.Len(t, h.held, 1)
				assert.Empty(t, h.lost)
				a.SetFate(nil)
				_ = h.release("done")
				require.NoError(t, b.stop())
			})
		})
	}
}

// After a new registration, the Consul agent treats the check as synced, even if its report to the servers has failed.
func TestTheReportOfTheCheckIsLost(t *testing.T) {
	for seed := range uint64(8) {
		timed(t, seed, func(t *testing.T, c *simconsul.Cluster) {
			a := c.Agent("h1")
			b := on(t, a, 5*time.Second)
			h := b.hold()
			h.acquired()
			synctest.Sleep(10*time.Second + 100*time.Millisecond)
			assert.NoError(t, a.Client(nil).Agent().UpdateTTL("s-h1", "", "critical"))
			for range 100 {
				synctest.Sleep(time.Millisecond)
				if c.CheckStatus("h1", "s-h1") == "critical" {
					break
				}
			}
			a.LoseReport()
			h.ends(SessionLost)
			began := time.Now()
			h = b.hold()
			h.acquired()
			assert.Less(t, time.Since(began), 5*time.Second)
			h.stops("done")
			assert.NoError(t, b.stop())
		})
	}
}

// An owner whose token may no longer do anything with the keys must not keep the lock from others.
func TestALostLockThatCannotBeReleased(t *testing.T) {
	timed(t, 1, func(t *testing.T, c *simconsul.Cluster) {
		c.SetToken("h1", simconsul.FullToken())
		c.SetToken("h2", simconsul.FullToken())
		b := on(t, c.Agent("h1"), 5*time.Second)
		h := b.hold()
		h.acquired()
		o := on(t, c.Agent("h2"), 5*time.Second)
		next := o.hold()
		synctest.Sleep(10 * time.Second)
		token := simconsul.FullToken()
		token.Keys = nil
		c.SetToken("h1", token)
		<-h.lost
		select {
		case <-next.held:
		case <-time.After(time.Minute):
			t.Error("nobody has the lock")
		}
		c.SetToken("h1", simconsul.FullToken())
		h.cancel(errors.New("done"))
		next.cancel(errors.New("done"))
		<-h.result
		<-next.result
		_, _ = b.stop(), o.stop()
	})
}

// A frozen Consul agent delays the answer that shows a transfer to this member, until another member has the lock.
func TestATransferDelayedByAFrozenConsulAgent(t *testing.T) {
	timed(t, 1, func(t *testing.T, c *simconsul.Cluster) {
		b, o := on(t, c.Agent("h1"), 5*time.Second), on(t, c.Agent("h2"), 5*time.Second)
		h := b.hold()
		h.acquired().Bound(0)
		next := o.hold()
		synctest.Sleep(10 * time.Second)
		c.Agent("h2").Freeze()
		h.stops("done")
		require.Equal(t, Transferred, h.ended.Kind)
		synctest.Sleep(2 * time.Second)
		require.NoError(t, c.Delete(lockKey))
		other, err := c.CreateSession(simconsul.Session{Node: "h1", Name: "other"})
		require.NoError(t, err)
		require.NoError(t, c.Acquire(lockKey, "", other))
		c.Agent("h2").Thaw()
		select {
		case held := <-next.held:
			assert.Error(t, held.Confirm(t.Context(), held.Now()-LongestGap/2))
		case <-time.After(5 * time.Second):
		}
		next.cancel(errors.New("done"))
		<-next.result
		_, _ = b.stop(), o.stop()
	})
}

func TestAllSessionsAreDestroyed(t *testing.T) {
	pair(t, ours, func(b, _ *instance, h, next *holdCall, _ *Hold) {
		synctest.Sleep(10*time.Second + 100*time.Millisecond) // the next renewal is far away
		began := time.Now()
		b.consul.Destroy(b.consul.Sessions()...)
		h.ends(SessionLost)
		next.acquired()
		assert.Less(t, time.Since(began), 3*time.Second)
		next.stops("done")
	})
}

// The session of a standby ends while the lock is being acquired under it.
func TestALockOfAnEndedSession(t *testing.T) {
	bubble(t, func(b *instance) {
		synctest.Sleep(3 * time.Second)
		b.consul.Delay(func(r *http.Request) {
			if r.URL.Path == "/v1/txn" && strings.Contains(body(r), "check-not-exists") {
				time.Sleep(4 * time.Second)
			}
		})
		h := b.hold()
		synctest.Sleep(time.Second)
		b.consul.Destroy(b.consul.Sessions()[0])
		synctest.Sleep(20 * time.Second)
		assert.Empty(t, h.lost)
		b.consul.Delay(nil)
		h.stops("done")
	})
}
