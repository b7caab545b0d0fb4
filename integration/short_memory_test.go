package integration

import (
	"net/http"
	"syscall"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

const (
	// The memory that the job files for Nomad give an instance, in bytes.
	basicMemory, eachMemory = 40 << 20, 8 << 20 / 100
	thousand                = 1000
)

// TestLittleMemory gives an instance no more memory than the job files do. It owns a thousand
// addresses, tells of them, and gives them back.
func TestLittleMemory(t *testing.T) {
	t.Parallel()
	tries(t, func(t *testing.T) {
		group := newCgroup(t, lab.MemoryLimit(basicMemory+thousand*eachMemory))
		s := newSceneWith(t, sharedLabOf(t, lab.Clients), thousand*5*time.Millisecond, manyAddrs(thousand)...)
		h := s.Servers[0]
		file := s.configure(h, s.listening()+s.hcl(forMany))
		p := s.startAs(h, lab.Command{Args: group.Args(s.ConsulVIP, "agent", "-config="+file)})
		s.awaitWithin(soon+thousand*eachUp, s.allUp([]*lab.Process{p}))
		for _, path := range []string{"/", "/metrics", "/v1/status"} {
			code, _ := s.ask(h, path)
			s.Equal(http.StatusOK, code, path)
		}
		before := s.loadOf(p)
		s.stayUp([]*lab.Process{p})
		core, _ := s.loadOf(p).since(before)
		peak, err := p.PeakMemory()
		s.NoError(err)
		t.Logf("it used %d MB at most, and %.0f %% of a core", peak>>20, 100*core)
		s.signal(p, syscall.SIGTERM)
		s.exits(p, 0, stopTime+thousand/100*time.Second+slack) // each hundred addresses add a second
	})
}
