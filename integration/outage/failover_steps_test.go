package outage

// Hosts that lose their power, and addresses that move while Consul cannot say where they are.

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

const failoverLine = `on_outage = "failover"`

// knowEachOther waits until each instance that runs has seen all others, which is all that it knows in an outage.
func knowEachOther(s *scene.Scene) {
	s.T.Helper()
	running := s.StillRunning()
	for _, p := range running {
		s.Await(s.Store.AllContend(p.Host))
	}
	for _, p := range running {
		s.Await(s.HTTP.MetricIs(p.Host, "members", float64(len(running))))
	}
	s.OwnerHeard()
}

// failsOver requires that an event moves all addresses from a host to one other, which it returns, without a long gap.
func failsOver(s *scene.Scene, event string, from *lab.Host, cause func(*lab.Host)) (to *lab.Host) {
	s.T.Helper()
	s.RestartClient()
	s.Await(s.ServesAll(from))
	cause(from)
	s.Await(scene.Expect("another host than "+from.Name+" to serve after "+event, func() error {
		to = s.HostNamed(s.Pinger.AnsweredBy())
		if to == nil || to == from {
			return fmt.Errorf("the client answered by %q", s.Pinger.AnsweredBy())
		}
		return s.Addresses.EveryBound("", func(_ netip.Addr, hosts []*lab.Host) bool { return slices.Contains(hosts, to) }).Seen()
	}))
	s.T.Logf("%s: %v", event, s.Pinger.Report())
	s.Traffic.NoLongGap()
	return to
}

// standsIn requires that a host shows in every way that it serves without ever having had the lock.
func standsIn(s *scene.Scene, h *lab.Host) {
	s.T.Helper()
	s.Await(scene.InState(s.InstanceOn(h), "standing_in"))
	for _, gauge := range []string{"keeping", "standing_in"} {
		s.Await(s.HTTP.MetricIs(h, fmt.Sprintf("%s{vip=%q}", gauge, s.VIP), 1))
	}
	s.Equal("standing_in", s.CLI.Local(h).Addresses[0].State)
}

// getsTheLock requires that the host that serves has the lock after Consul's return, that its addresses never
// leave its kernel, and that no process ends.
func getsTheLock(s *scene.Scene, h *lab.Host, consulReturns func()) {
	s.T.Helper()
	s.RestartClient()
	s.Await(s.ServesAll(h))
	events, running := s.Addresses.Monitor(h), s.StillRunning()
	consulReturns()
	s.AwaitWithin(2*scene.Soon, scene.InState(s.InstanceOn(h), "active"))
	s.Await(s.OwnedBy(h))
	s.Pass(scene.Calm)
	for _, vip := range s.VIPs {
		s.Holds(scene.Removed(events, vip, false))
	}
	s.T.Logf("Consul's return: %v", s.Pinger.Report())
	s.Equal([]string{h.Name}, s.Pinger.Report().Hosts(), "owners seen by the client")
	s.Running(running...)
}
