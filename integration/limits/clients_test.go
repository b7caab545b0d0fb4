package limits

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

const (
	// crowdFor is how long each crowd stays: longer than the owner's check lasts.
	crowdFor = scene.CheckTTL + time.Second
	// checkTimeout is that of the Nomad job's readiness check.
	checkTimeout = 2 * time.Second
)

// A crowd is clients of the listener that ask again as soon as they have an answer.
type crowd struct {
	clients int
	paths   []string // each client has one of them; none: the clients only connect
	slow    bool     // they read nothing
}

var growing = []string{"/", "/events", "/metrics", "/v1/status"}

// TestAHundredClients has crowds ask an owner that has as little memory as in TestLittleMemory.
func TestAHundredClients(t *testing.T) {
	for _, n := range []int{10, thousand} {
		scene.RunTries(t, fmt.Sprint(n, " addresses"), func(t *testing.T) { bearsCrowds(t, n) })
	}
}

// bearsCrowds requires that an owner of n addresses keeps them all.
func bearsCrowds(t *testing.T, n int) {
	group := newCgroup(t, lab.MemoryLimit(basicMemory+int64(n)*eachMemory))
	s := scene.NewWith(t, scene.SharedLabOf(t, lab.Clients), time.Duration(n)*5*time.Millisecond, manyAddrs(n)...)
	h := s.Servers[0]
	owner := s.StartAs(h, lab.Command{Args: group.Args(s.ConsulVIP, "agent", "-config="+s.Configure(h, s.HTTP.Listening()+s.HCL(scene.Config{})))})
	s.AwaitWithin(scene.Soon+time.Duration(n)*eachUp, allUp(s, []*lab.Process{owner}))
	standby := s.Start(s.Servers[1], scene.Config{})
	s.Await(s.Store.AllContend(standby.Host))
	var crowds []crowd
	for _, path := range growing {
		crowds = append(crowds, crowd{100, []string{path}, false})
	}
	crowds = append(crowds, crowd{100, growing, true}, crowd{100, []string{"/events"}, true})
	crowds = append(crowds, crowd{300, growing, false}, crowd{300, nil, true}) // more than the listener has connections
	for _, c := range crowds {
		slowest := c.visit(s, owner)
		keptSessions(s, []*lab.Process{owner, standby})
		peak, err := owner.PeakMemory()
		s.NoError(err)
		t.Logf("%+v: the slowest health check took %v, and the agent has used %d MB at most", c, slowest.Round(time.Millisecond), peak>>20)
	}
	s.Holds(s.Addresses.AllOn(h, s.VIPs...))
	s.Zero(scene.Mentioned(standby, `"state":"acquired"`), "locks that the standby has got")
	for _, path := range []string{"/", "/metrics", "/v1/status"} {
		code, _ := s.HTTP.Ask(h, path)
		s.Equal(http.StatusOK, code, path)
	}
}

// visit lets the crowd ask an agent, whose health checks must pass meanwhile. It returns how long the slowest took.
func (c crowd) visit(s *scene.Scene, agent *lab.Process) (slowest time.Duration) {
	var clients sync.WaitGroup
	defer clients.Wait()
	ctx, cancel := context.WithTimeout(s.T.Context(), crowdFor)
	defer cancel()
	for i := range c.clients {
		clients.Go(func() {
			for ctx.Err() == nil && agent.Running() {
				c.ask(ctx, s, agent.Host, i)
			}
		})
	}
	for ctx.Err() == nil {
		for _, path := range []string{"/healthz", "/readyz"} {
			s.Pass(100 * time.Millisecond)
			began := time.Now()
			code, body, err := s.HTTP.Try(agent.Host, path)
			took := time.Since(began)
			s.NoError(err, "%s beside %+v", path, c)
			s.Equal(http.StatusOK, code, "%s beside %+v: %s", path, c, body)
			if took > checkTimeout {
				s.Missed(fmt.Sprintf("an answer to %s beside %+v", path, c), began, time.Now())
			}
			slowest = max(slowest, took)
		}
	}
	return slowest
}

// ask is one request of a client. The agent may refuse it.
func (c crowd) ask(ctx context.Context, s *scene.Scene, h *lab.Host, client int) {
	conn, err := h.Dial(ctx, "tcp", s.HTTP.Address())
	if err != nil {
		return
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if len(c.paths) > 0 {
		_, _ = fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: h1\r\nConnection: close\r\n\r\n", c.paths[client%len(c.paths)])
	}
	if c.slow {
		<-ctx.Done()
	}
	_, _ = io.Copy(io.Discard, conn)
}
