package limits

import (
	"context"
	"errors"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// requestRate is how many reads and how many writes each of Consul's servers allows per second. It
// allows ten times as many at once.
const requestRate = 10

// TestRequestLimits has Consul's servers refuse requests (limits.request_limits), because another
// program makes too many. A hundred addresses come up, stay, and move.
func TestRequestLimits(t *testing.T) {
	t.Parallel()
	scene.NeedsVersion(t, lab.Consul, "1.15")
	scene.Tries(t, requestLimits)
}

func requestLimits(t *testing.T) {
	cluster := lab.Clients.Cluster()
	cluster.Limits = map[string]any{"request_limits": map[string]any{
		"mode": "enforcing", "read_rate": requestRate, "write_rate": requestRate,
	}}
	s := scene.NewWith(t, scene.OwnLab(t, cluster), 200*time.Millisecond, scene.Addrs(11, 1, 100)...)
	other := greedy{kv: s.ConsulServer.API.KV()}
	other.takeAll()
	s.Positive(other.refused.Load(), "Consul refuses nothing")
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { other.takeHalf(ctx) })
	defer func() { stop(); running.Wait() }()

	began := time.Now()
	procs := s.StartOnEach()
	s.AwaitWithin(2*scene.Soon, allUp(s, procs))
	t.Logf("all up after %v", time.Since(began))
	s.Pass(scene.HoldTime + scene.Slack)
	s.Running(procs...)
	s.Holds(s.Addresses.AllBound())

	began = time.Now()
	s.Stop(procs[0])
	s.AwaitWithin(2*scene.Soon, s.Addresses.AllOnOthers(procs[0].Host))
	t.Logf("all moved %v after SIGTERM", time.Since(began))
	s.Running(procs[1:]...)
	s.Await(scene.Expect("Consul to have refused requests of the instances", func() error {
		n := refusals(s)
		t.Logf("%d requests of the instances were refused", n)
		if n == 0 {
			other.takeAll()
			return errors.New("none")
		}
		return nil
	}))
}

// greedy is another program that uses Consul.
type greedy struct {
	kv      *api.KV
	refused atomic.Int64 // requests
}

func (g *greedy) request() {
	if _, err := g.kv.Put(&api.KVPair{Key: "others"}, nil); err != nil {
		g.refused.Add(1)
	}
	if _, _, err := g.kv.Get("others", &api.QueryOptions{RequireConsistent: true}); err != nil {
		g.refused.Add(1)
	}
}

// takeAll uses up what Consul allows at once.
func (g *greedy) takeAll() {
	var requests sync.WaitGroup
	for range 40 * requestRate {
		requests.Go(g.request)
	}
	requests.Wait()
}

// takeHalf uses half of the rate until ctx ends. With all of it, the instances might get nothing for
// longer than a session lasts.
func (g *greedy) takeHalf(ctx context.Context) {
	next := time.NewTicker(2 * time.Second / requestRate)
	defer next.Stop()
	for {
		select {
		case <-next.C:
			g.request()
		case <-ctx.Done():
			return
		}
	}
}

// refusals counts the requests that Consul's servers have refused to the agents of the instances.
func refusals(s *scene.Scene) (n int) {
	s.T.Helper()
	for _, a := range s.Cluster.Agents {
		text, err := os.ReadFile(a.Host.ConsulLog())
		s.NoError(err)
		n += strings.Count(string(text), "rate limit exceeded")
	}
	return n
}

// TestValueLimit has Consul refuse the keys of members (limits.kv_max_value_size), because they name
// so many addresses. The instances say so, and serve the addresses all the same.
func TestValueLimit(t *testing.T) {
	t.Parallel()
	scene.Tries(t, valueLimit)
}

func valueLimit(t *testing.T) {
	cluster := lab.Clients.Cluster()
	cluster.Limits = map[string]any{"kv_max_value_size": 1500}
	s := scene.NewWith(t, scene.OwnLab(t, cluster), 200*time.Millisecond, scene.Addrs(11, 1, 100)...)
	procs := s.StartOnEach()
	s.AwaitWithin(2*scene.Soon, allUp(s, procs))
	for _, p := range procs {
		s.Await(scene.Logs(p, "registering as a member failed, trying again", 1))
	}
	s.Stop(procs[0])
	s.AwaitWithin(2*scene.Soon, s.Addresses.AllOnOthers(procs[0].Host))
}
