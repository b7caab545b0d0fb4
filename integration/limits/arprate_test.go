package limits

import (
	"fmt"
	"net/netip"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

const (
	// cappedEnv is the number of addresses of each family in TestMaxARPRate, up to 100.
	cappedEnv = "INTEGRATION_CAPPED"
	// cappedProof is how long the proof of one address may take with that cap, if no witness answers.
	cappedProof = 20 * time.Second
)

// TestMaxARPRate runs behind a switch that shuts a port down above the cap. All addresses arrive after a start, a
// planned stop, a kill and a host's death.
func TestMaxARPRate(t *testing.T) {
	t.Parallel()
	n := scene.NumberOf(t, cappedEnv, 1)
	for i, name := range []string{"pings pass", "pings dropped"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			vips := scene.Hundreds(byte(10 + i))[:2*n]
			s := scene.NewWith(t, scene.OwnLab(t, lab.Clients.Cluster()), time.Duration(n)*scene.EveryAddress, vips...)
			if name == "pings dropped" {
				s.Faults.FilterPings("drop")
			}
			c := behindInspection(s)

			c.after("the start", nil, func() {
				for _, h := range s.Servers {
					s.Start(h, scene.Capped)
				}
			})
			s.Await(scene.Logs(s.InstanceOn(s.Owner()), "max_arp_rate makes takeovers slower", 1))

			stopped, proofs := s.Owner(), c.settledProofs()
			c.after("a planned stop", stopped, func() { s.Stop(s.InstanceOn(stopped)) })
			s.Equal(proofs, c.proofs(), "proofs, before and after a planned stop")
			s.StartStandby(stopped, scene.Capped)

			killed := s.Owner()
			c.after("a kill", killed, func() { s.Signal(s.InstanceOn(killed), syscall.SIGKILL) })
			s.StartStandby(killed, scene.Capped)

			dead, proofs := s.Owner(), c.settledProofs()
			c.after("a host's death", dead, func() { s.Faults.Dies(dead) })
			t.Logf("the death needed %d proofs", c.proofs()-proofs)
		})
	}
}

// inspected is a scene whose switch limits the ARP and ND of the hosts and the gateway.
type inspected struct {
	*scene.Scene
	ports *lab.Meter
}

func behindInspection(s *scene.Scene) inspected {
	s.T.Helper()
	m, err := s.NewMeter(scene.InspectionLimit, append(slices.Clone(s.Servers), s.Gateway)...)
	s.NoError(err)
	s.T.Cleanup(m.Stop)
	return inspected{s, m}
}

// after causes an event, and waits until other hosts than without, which may be nil, have bound and announced all
// addresses. No port may be shut down meanwhile.
func (s inspected) after(what string, without *lab.Host, event func()) {
	s.T.Helper()
	began := time.Now()
	event()
	s.AwaitWithin(scene.Soon+time.Duration(len(s.VIPs)/2)*cappedProof, scene.Expect("all addresses to arrive after "+what, func() error {
		s.Empty(s.ports.Shut(), "ports that were shut down after %s", what)
		s.Pass(time.Duration(len(s.VIPs)) * 2 * time.Millisecond) // listing many addresses is costly
		return s.arrived(without)
	}))
	var arp, nd int
	s.Await(scene.Expect("the switch to count frames of both families", func() error {
		arp, _ = s.ports.Busiest(lab.ARPFrames)
		nd, _ = s.ports.Busiest(lab.NDFrames)
		if min(arp, nd) == 0 {
			return fmt.Errorf("%d ARP and %d ND frames", arp, nd)
		}
		return nil
	}))
	s.T.Logf("%s: all arrived after %v; up to %d ARP and %d ND frames a second so far", what, time.Since(began).Round(time.Millisecond), arp, nd)
	s.Empty(s.ports.Shut(), "ports that were shut down after %s", what)
}

// proofs counts those that all instances have completed.
func (s inspected) proofs() (n int) {
	for _, p := range s.Instances {
		n += len(p.Logged("no station has the address"))
	}
	return n
}

// settledProofs is proofs, once the owners have forgotten who was silent in them. Until then every move needs another.
func (s inspected) settledProofs() int {
	s.Pass(scene.UnknownOwnerGone + scene.Calm)
	return s.proofs()
}

// arrived returns an error unless each address is bound on the host that has announced it last, which is not without.
func (s inspected) arrived(without *lab.Host) error {
	bound, err := s.Bound()
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(s.VIPs, func(vip netip.Addr) bool {
		by := lab.HostsOf(s.Wire.Announced(vip))
		return len(by) == 0 || !slices.ContainsFunc(bound[vip], func(h *lab.Host) bool { return h != without && h.Name == by[len(by)-1] })
	}); i >= 0 {
		return fmt.Errorf("%s is bound on %v, and was announced by %v", s.VIPs[i], lab.NamesOf(bound[s.VIPs[i]]), lab.HostsOf(s.Wire.Announced(s.VIPs[i])))
	}
	return nil
}
