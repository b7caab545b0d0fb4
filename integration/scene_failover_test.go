package integration

// Hosts that lose their power, and addresses that move while Consul cannot say where they are.

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/consul-vip/consul-vip/integration/lab"
)

const failoverLine = `on_outage = "failover"`

// powerOff ends a host of a lab of the test's own: its cables are out before its processes end, and its kernel
// forgets the floating addresses.
func (s *scene) powerOff(h *lab.Host) {
	s.t.Helper()
	for _, ifname := range cablesOf(h) {
		s.NoError(h.Unplug(ifname))
	}
	s.NoError(s.instanceOn(h).Kill())
	s.NoError(s.Cluster.Of(h).Kill())
	s.forgets(h)
}

// powerOn undoes powerOff, but starts no instance.
func (s *scene) powerOn(h *lab.Host) {
	s.t.Helper()
	for _, ifname := range cablesOf(h) {
		s.NoError(h.Plug(ifname))
	}
	s.NoError(s.Cluster.Of(h).Start())
}

// knowEachOther waits until each instance that runs has seen all others, which is all that it knows in an outage.
func (s *scene) knowEachOther() {
	s.t.Helper()
	running := s.stillRunning()
	for _, p := range running {
		s.await(s.allContend(p.Host))
	}
	for _, p := range running {
		s.await(s.metricIs(p.Host, "members", float64(len(running))))
	}
	s.ownerHeard()
}

// servesAll is met when one host has all addresses and answers the client, whatever Consul says.
func (s *scene) servesAll(h *lab.Host) condition {
	return condition{h.Name + " to serve", func() error {
		if err := s.client.CheckAnsweredBy(h); err != nil {
			return err
		}
		return s.allOn(h, s.vips...).seen()
	}}
}

// failsOver requires that an event moves all addresses from a host to one other, which it returns, without a long gap.
func (s *scene) failsOver(event string, from *lab.Host, cause func(*lab.Host)) (to *lab.Host) {
	s.t.Helper()
	s.restartClient()
	s.await(s.servesAll(from))
	cause(from)
	s.await(condition{"another host than " + from.Name + " to serve after " + event, func() error {
		to = s.host(s.client.AnsweredBy())
		if to == nil || to == from {
			return fmt.Errorf("the client answered by %q", s.client.AnsweredBy())
		}
		return s.everyBound("", func(_ netip.Addr, hosts []*lab.Host) bool { return slices.Contains(hosts, to) }).seen()
	}})
	s.t.Logf("%s: %v", event, s.client.Report())
	s.noLongGap()
	return to
}

// standsIn requires that a host shows in every way that it serves without ever having had the lock.
func (s *scene) standsIn(h *lab.Host) {
	s.t.Helper()
	s.await(inState(s.instanceOn(h), "standing_in"))
	for _, gauge := range []string{"keeping", "standing_in"} {
		s.await(s.metricIs(h, fmt.Sprintf("%s{vip=%q}", gauge, s.vip), 1))
	}
	s.Equal("standing_in", s.local(h).Addresses[0].State)
}

// getsTheLock requires that the host that serves has the lock after Consul's return, that its addresses never
// leave its kernel, and that no process ends.
func (s *scene) getsTheLock(h *lab.Host, consulReturns func()) {
	s.t.Helper()
	s.restartClient()
	s.await(s.servesAll(h))
	events, running := s.monitor(h), s.stillRunning()
	consulReturns()
	s.awaitWithin(2*soon, inState(s.instanceOn(h), "active"))
	s.await(s.ownedBy(h))
	s.pass(calm)
	for _, vip := range s.vips {
		s.holds(removed(events, vip, false))
	}
	s.t.Logf("Consul's return: %v", s.client.Report())
	s.Equal([]string{h.Name}, s.client.Report().Hosts(), "owners seen by the client")
	s.running(running...)
}
