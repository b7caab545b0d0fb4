package integration

import (
	"fmt"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// The most ARP or ND frames that a port may send in a second, with one address and a gateway.
const (
	idleFrames  = 5
	eventFrames = 40
)

// startOver is when the first announcements are over, and kernels have verified their new neighbors
// (delay_first_probe_time).
const startOver = 5 * time.Second

// variantsEnv, if set, makes the tests of the wire run all their variants.
const variantsEnv = "INTEGRATION_VARIANTS"

// variants returns the first of the variants of a test, or all.
func variants[T any](all ...T) []T {
	if os.Getenv(variantsEnv) == "" {
		return all[:1]
	}
	return all
}

// meter counts the frames of the hosts and of the gateway until the end of the test.
func (s *scene) meter() *lab.Meter {
	s.t.Helper()
	m, err := s.NewMeter(0, append(slices.Clone(s.Servers), s.Gateway)...)
	s.NoError(err)
	s.t.Cleanup(m.Stop)
	return m
}

// quietWhile requires that no port exceeds a limit during an event and the announcements that follow it.
func (s *scene) quietWhile(m *lab.Meter, what string, limit int, event func()) {
	s.t.Helper()
	m.Reset()
	event()
	s.pass(time.Second)
	for _, kind := range []lab.FrameKind{lab.ARPFrames, lab.NDFrames} {
		peak, frames := m.Busiest(kind)
		s.t.Logf("%s: at most %d %s frames a second", what, peak, kind)
		s.LessOrEqual(peak, limit, "%s frames a second, %s: %s", kind, what, frames)
	}
}

// inQuietLabs runs a test for each family. Hosts that have IPv4 addresses check each other by these, so those of the
// second lab have none.
func inQuietLabs(t *testing.T, test func(s *scene)) {
	t.Run(ipv4.name, func(t *testing.T) { test(newClientsScene(t)) })
	t.Run(ipv6.name, func(t *testing.T) {
		cluster := lab.Clients.Cluster()
		cluster.IPv6Only = true
		test(newSceneOfFamily(t, ownLab(t, cluster), ipv6))
	})
}

// TestQuietWire counts what each port sends while nothing happens, and in each way that an address moves.
func TestQuietWire(t *testing.T) {
	inQuietLabs(t, func(s *scene) {
		m := s.meter()
		s.quietWhile(m, "start", eventFrames, func() { s.startAll(config{}) })
		s.pass(startOver)
		s.quietWhile(m, "idle", idleFrames, func() { s.pass(time.Second) })
		s.quietWhile(m, "planned stop", eventFrames, func() { s.replaced(syscall.SIGTERM) })
		for _, signal := range variants(syscall.SIGKILL, syscall.SIGSTOP) {
			s.quietWhile(m, "owner "+signal.String(), eventFrames, func() { s.replaced(signal) })
		}
		s.quietWhile(m, "host death", eventFrames, func() { s.stolenFromDead() })
		for _, p := range s.instances {
			s.Zero(mentioned(p, dropsPings), "warnings of %s", p.Host.Name)
		}
	})
}

// replaced sends a signal to the owner's instance, waits for the next owner, and starts the instance again.
func (s *scene) replaced(signal syscall.Signal) (next *lab.Host) {
	s.t.Helper()
	old := s.instanceOn(s.owner())
	s.signal(old, signal)
	next = s.takenOver(old.Host)
	if signal == syscall.SIGSTOP {
		s.NoError(old.Kill())
	}
	s.await(ended(old))
	s.startStandby(old.Host, config{})
	return next
}

// stolenFromDead ends the owner's host, and requires that the host check notices.
func (s *scene) stolenFromDead() {
	s.t.Helper()
	victim := s.owner()
	s.ownerHeard()
	s.dies(victim)
	s.await(s.noted(s.takenOver(victim), noteOf(victim), true))
}

// hostsEnv is the number of hosts in TestQuietWireOfManyHosts.
const hostsEnv = "INTEGRATION_HOSTS"

// TestQuietWireOfManyHosts expects that more members add no ARP, and that only two of them ping all the time.
func TestQuietWireOfManyHosts(t *testing.T) {
	cluster := lab.Clients.Cluster()
	cluster.Hosts = numberOf(t, hostsEnv, lab.MaxHosts)
	s := newSceneIn(t, ownLab(t, cluster))
	m := s.meter()
	s.quietWhile(m, "start", eventFrames, func() { s.startAll(config{}) })
	s.pass(startOver)
	began := time.Now()
	s.quietWhile(m, "idle", idleFrames, func() { s.pass(calm) })
	var watchers []string
	for _, h := range s.Servers {
		if pings := m.Total(h, lab.PingFrames); float64(pings) > 2*time.Since(began).Seconds() {
			watchers = append(watchers, fmt.Sprintf("%s: %d", h.Name, pings))
		}
	}
	s.Len(watchers, 2, "hosts with more than two pings a second")
}
