package takeover

import (
	"fmt"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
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

// inQuietLabs runs a test for each family. Hosts that have IPv4 addresses check each other by these, so those of the
// second lab have none.
func inQuietLabs(t *testing.T, test func(s *scene.Scene)) {
	t.Run(scene.IPv4.Name, func(t *testing.T) { test(scene.NewWithClients(t)) })
	t.Run(scene.IPv6.Name, func(t *testing.T) {
		cluster := lab.Clients.Cluster()
		cluster.IPv6Only = true
		test(scene.NewOfFamily(t, scene.OwnLab(t, cluster), scene.IPv6))
	})
}

// TestQuietWire counts what each port sends while nothing happens, and in each way that an address moves.
func TestQuietWire(t *testing.T) {
	inQuietLabs(t, func(s *scene.Scene) {
		m := s.Traffic.Meter()
		s.Traffic.QuietWhile(m, "start", eventFrames, func() { s.StartAll(scene.Config{}) })
		s.Pass(startOver)
		s.Traffic.QuietWhile(m, "idle", idleFrames, func() { s.Pass(time.Second) })
		s.Traffic.QuietWhile(m, "planned stop", eventFrames, func() { replaced(s, syscall.SIGTERM) })
		for _, signal := range variants(syscall.SIGKILL, syscall.SIGSTOP) {
			s.Traffic.QuietWhile(m, "owner "+signal.String(), eventFrames, func() { replaced(s, signal) })
		}
		s.Traffic.QuietWhile(m, "host death", eventFrames, func() { stolenFromDead(s) })
		for _, p := range s.Instances {
			s.Zero(scene.Mentioned(p, dropsPings), "warnings of %s", p.Host.Name)
		}
	})
}

// replaced sends a signal to the owner's instance, waits for the next owner, and starts the instance again.
func replaced(s *scene.Scene, signal syscall.Signal) (next *lab.Host) {
	s.T.Helper()
	old := s.InstanceOn(s.Owner())
	s.Signal(old, signal)
	next = s.TakenOver(old.Host)
	if signal == syscall.SIGSTOP {
		s.NoError(old.Kill())
	}
	s.Await(scene.Ended(old))
	s.StartStandby(old.Host, scene.Config{})
	return next
}

// stolenFromDead ends the owner's host, and requires that the host check notices.
func stolenFromDead(s *scene.Scene) {
	s.T.Helper()
	victim := s.Owner()
	s.OwnerHeard()
	s.Faults.Dies(victim)
	s.Await(noted(s, s.TakenOver(victim), noteOf(victim), true))
}

// hostsEnv is the number of hosts in TestQuietWireOfManyHosts.
const hostsEnv = "INTEGRATION_HOSTS"

// TestQuietWireOfManyHosts expects that more members add no ARP, and that only a dozen of them ping all the time.
func TestQuietWireOfManyHosts(t *testing.T) {
	scene.Tries(t, func(t *testing.T) {
		cluster := lab.Clients.Cluster()
		cluster.Hosts = scene.NumberOf(t, hostsEnv, 20)
		s := scene.NewIn(t, scene.OwnLab(t, cluster))
		m := s.Traffic.Meter()
		s.Traffic.QuietWhile(m, "start", eventFrames, func() { s.StartAll(scene.Config{}) })
		s.Pass(startOver)
		began := time.Now()
		s.Traffic.QuietWhile(m, "idle", idleFrames, func() { s.Pass(scene.Calm) })
		ended := time.Now()
		pingsOften := func(h *lab.Host) bool { return float64(m.Total(h, lab.PingFrames)) > 2*ended.Sub(began).Seconds() }
		// If a standby's ping is late while the owner's port is busy, the owner pings too.
		if owner := s.Owner(); pingsOften(owner) && scene.Mentioned(s.InstanceOn(owner), signsOfLife) > 0 {
			s.MissedInSteps("each ping of the standbys", began, ended, ended.Sub(began))
		}
		var watchers []string
		for _, h := range s.Servers {
			if pingsOften(h) {
				watchers = append(watchers, fmt.Sprintf("%s: %d", h.Name, m.Total(h, lab.PingFrames)))
			}
		}
		s.Len(watchers, min(12, len(s.Servers)-1), "hosts with more than two pings a second")
	})
}
