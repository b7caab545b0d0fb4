package limits

import (
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

const (
	// floodTime is how long a flood lasts.
	floodTime = 5 * time.Second
	// floodCore and floodLines are the part of a core that an instance may use meanwhile, and
	// the lines that it may log a second.
	floodCore, floodLines = 0.5, 20
)

// TestFloodOfOtherAddresses sends ten thousand frames a second about other addresses. Nothing
// moves.
func TestFloodOfOtherAddresses(t *testing.T) {
	s := scene.NewWithClients(t)
	procs := s.StartAll(scene.Config{})
	ownership := s.Ownership(procs[0])
	flooded(s, 10, procs, func(n int) []byte {
		return lab.Gratuitous(lab.ARPRequest, scene.StrangerMAC, scene.Addr(10, 77, 200, byte(n))).Frame()
	})
	ownership.Unbroken()
	s.Running(procs...)
}

// TestFloodOfClaims has a stranger claim an address a thousand times a second. That costs the
// owner's process, as any conflict does, and then only this address: it is served again once the
// stranger has gone.
func TestFloodOfClaims(t *testing.T) {
	s := scene.NewWith(t, scene.SharedLabOf(t, lab.Clients), scene.EveryAddress, scene.Addrs(15, 1, 2)...)
	claimed, other := s.VIPs[0], s.VIPs[1]
	procs := s.StartAll(scene.Config{})
	flooded(s, 1, procs[1:], func(int) []byte { return lab.Gratuitous(lab.ARPRequest, scene.StrangerMAC, claimed).Frame() })
	s.Exits(procs[0], 5, 0)
	s.Running(procs[1:]...)
	s.Len(lab.HostsOf(s.Wire.Owned(other)), 2, "owners of the other address")
	s.AwaitWithin(2*scene.Soon, s.Addresses.AllBound())
}

// flooded sends frames to all hosts, in bursts of so many a millisecond. They must cost the
// instances little.
func flooded(s *scene.Scene, burst int, procs []*lab.Process, next func(n int) []byte) {
	s.T.Helper()
	var before []load
	for _, p := range procs {
		before = append(before, loadOf(s, p))
	}
	stop, err := s.Observer.Flood("eth0", burst, next)
	s.NoError(err)
	s.Pass(floodTime)
	s.T.Logf("%d frames in %v", stop(), floodTime)
	for i, p := range procs {
		core, lines := loadOf(s, p).since(before[i])
		s.T.Logf("%s: %.1f %% of a core, %.1f lines a second", p.Host.Name, 100*core, lines)
		s.Less(core, floodCore, "part of a core that %s used", p.Host.Name)
		s.Less(lines, float64(floodLines), "lines that %s logged a second", p.Host.Name)
	}
}
