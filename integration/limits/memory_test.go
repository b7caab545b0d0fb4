package limits

import (
	"net/http"
	"syscall"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

const (
	// What an instance needs by itself and for each address, in bytes. The default of the Nomad job rests on both.
	basicMemory, eachMemory = 40 << 20, 8 << 20 / 100
	thousand                = 1000
)

// TestLittleMemory gives an instance no more memory than it needs. It owns a thousand
// addresses, tells of them, and gives them back.
func TestLittleMemory(t *testing.T) {
	t.Parallel()
	scene.Tries(t, func(t *testing.T) {
		group := newCgroup(t, lab.MemoryLimit(basicMemory+thousand*eachMemory))
		s := scene.NewWith(t, scene.SharedLabOf(t, lab.Clients), thousand*5*time.Millisecond, manyAddrs(thousand)...)
		h := s.Servers[0]
		file := s.Configure(h, s.HTTP.Listening()+s.HCL(scene.Config{}))
		p := s.StartAs(h, lab.Command{Args: group.Args(s.ConsulVIP, "agent", "-config="+file)})
		s.AwaitWithin(scene.Soon+thousand*eachUp, allUp(s, []*lab.Process{p}))
		for _, path := range []string{"/", "/metrics", "/v1/status"} {
			code, _ := s.HTTP.Ask(h, path)
			s.Equal(http.StatusOK, code, path)
		}
		before := loadOf(s, p)
		stayUp(s, []*lab.Process{p})
		core, _ := loadOf(s, p).since(before)
		peak, err := p.PeakMemory()
		s.NoError(err)
		t.Logf("it used %d MB at most, and %.0f %% of a core", peak>>20, 100*core)
		s.Signal(p, syscall.SIGTERM)
		s.Exits(p, 0, scene.StopTime+thousand/100*time.Second+scene.Slack) // each hundred addresses add a second
	})
}
