package outage

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// electionFrames is what docs/reference/network.md promises for each address.
const electionFrames = 70

// TestElectionIsQuiet lets the owner's host die while Consul is down. No standby floods the segment until the host check's verdict,
// and no address of a group waits for a proof after it.
func TestElectionIsQuiet(t *testing.T) {
	for _, n := range []int{1, 2} {
		t.Run(fmt.Sprint("a group of ", n), func(t *testing.T) {
			t.Parallel()
			scene.Tries(t, func(t *testing.T) { electionIsQuiet(t, n) })
		})
	}
}

func electionIsQuiet(t *testing.T, addresses int) {
	var vips []netip.Addr
	for range addresses {
		vips = append(vips, scene.IPv4.Next())
	}
	s := scene.NewWith(t, scene.OwnLab(t, lab.Clients.Cluster()), scene.EveryAddress, vips...)
	startFailover(s, func(*lab.Host) string { return s.Head(scene.Config{}) + scene.GroupBlock("web", failoverLine, vips...) }, s.Servers...)
	owner := s.Servers[0]
	defer s.Faults.KillConsul(s.ConsulServers...)()
	s.Pass(5 * time.Second) // all notice the outage
	ports, died := s.Traffic.Meter(), time.Now()
	s.Await(s.Addresses.AllOn(failsOver(s, "the owner's death", owner, s.Faults.PowerOff), vips...))
	defer s.Faults.PowerOn(owner)
	served := time.Now()
	s.Pass(time.Second)
	peak, frames := ports.Busiest(lab.ARPFrames)
	t.Logf("at most %d ARP frames a second", peak)
	if peak > addresses*electionFrames { // a bid goes on while the machine stalls, and may have to begin again
		t.Log(frames)
		s.MissedInSteps("a quiet election", died, served, served.Sub(died))
	}
}
