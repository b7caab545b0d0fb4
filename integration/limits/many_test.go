package limits

import (
	"fmt"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// maxConnections is how many connections an instance may have to its Consul agent: five for the locks, and one
// for the history.
const maxConnections = 6

// TestHundredAddresses moves a hundred addresses of each family from one host to the next.
func TestHundredAddresses(t *testing.T) {
	s := scene.NewOf(t, 200*time.Millisecond, scene.Hundreds(8)...)
	began := time.Now()
	procs := s.StartOnEach()
	s.Await(upWithFewConnections(s, procs))
	t.Logf("all up after %v", time.Since(began))

	for _, p := range procs[:2] {
		began = time.Now()
		s.Stop(p)
		s.Await(upWithFewConnections(s, procs))
		t.Logf("all moved %v after SIGTERM to %s", time.Since(began), p.Host.Name)
		s.Await(s.Addresses.AllOnOthers(p.Host))
	}
	s.Await(s.Addresses.AllOn(procs[2].Host, s.VIPs...))
	s.Settled()
}

// upWithFewConnections is met when every address is bound. On the way it fails the
// test if an instance has too many connections.
func upWithFewConnections(s *scene.Scene, procs []*lab.Process) scene.Condition {
	all := s.Addresses.AllBound()
	return scene.Expect(all.Expected, func() error {
		for _, p := range procs {
			if n, err := p.Connections(lab.ConsulPort); p.Running() && err == nil {
				s.LessOrEqual(n, maxConnections, "connections of %s", p.Host.Name)
			}
		}
		return all.Seen()
	})
}

// TestFreshStartSpreads starts three instances together: each takes its share of
// the addresses.
func TestFreshStartSpreads(t *testing.T) {
	s := scene.NewOf(t, 100*time.Millisecond, scene.Addrs(9, 1, 30)...)
	spreads(s, 10, 2, s.StartOnEach)
}

// TestDeadHostSpreads kills one of three instances: the others share its addresses.
func TestDeadHostSpreads(t *testing.T) {
	s := scene.NewOf(t, 100*time.Millisecond, scene.Addrs(9, 1, 30)...)
	spreads(s, 15, 3, func() []*lab.Process {
		procs := s.StartOnEach()
		s.Settled()
		s.NoError(procs[0].Kill())
		s.AwaitWithin(2*scene.Soon, s.Addresses.AllOnOthers(procs[0].Host))
		return procs[1:]
	})
}

// spreads requires that each of the instances that begin returns has about as many
// addresses as expected. Instances give each other a second to appear, and a tenth
// of a second to go first. A Consul that needs longer for a write spoils that now
// and then, but not five times in a row.
func spreads(s *scene.Scene, expected, delta int, begin func() []*lab.Process) {
	s.T.Helper()
	var counts map[string]int
	for range 5 {
		procs := begin()
		counts = spread(s)
		s.T.Log(counts)
		even := true
		for _, p := range procs {
			off := counts[p.Host.Name] - expected
			even = even && max(off, -off) <= delta
		}
		if even {
			return
		}
		for _, p := range procs {
			s.Stop(p)
		}
	}
	s.FailNow(fmt.Sprintf("expected %d addresses on each host, give or take %d, saw %v", expected, delta, counts))
}

// spread counts the addresses that each host has, once each is bound.
func spread(s *scene.Scene) map[string]int {
	s.T.Helper()
	counts := make(map[string]int)
	for _, h := range s.Addresses.Hosts() {
		counts[h.Name]++
	}
	return counts
}
