package operator

import (
	"fmt"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestSecondOwnerIsReported gives a served address to a second host, which does not announce it.
func TestSecondOwnerIsReported(t *testing.T) {
	t.Parallel()
	w := scene.OwnLab(t, lab.ClusterConfig{Gateway: true})
	t.Run("no member", func(t *testing.T) { testDoctorFindsAStranger(scene.NewIn(t, w)) })
	t.Run("IPv6", func(t *testing.T) { testDoctorSkipsIPv6(scene.NewOfFamily(t, w, scene.IPv6)) })
	t.Run("a member", func(t *testing.T) { testStatusFindsAnotherProgram(scene.NewIn(t, w)) })
	t.Run("max_arp_rate", func(t *testing.T) {
		testDoctorKeepsTheRate(scene.NewWith(t, w, 8*time.Second, scene.Addrs(0, 200, 8)...))
	})
}

// testDoctorFindsAStranger has a machine that answers probes, but no client. The owner would exit if it heard that machine.
func testDoctorFindsAStranger(s *scene.Scene) {
	h1, h2, stranger := s.Servers[0], s.Servers[1], s.Servers[2]
	owner := s.StartOn(scene.Config{}, h1, h2)[0]
	s.Await(s.ServesAll(h1))
	ownership := s.Ownership(owner)
	before := s.CLI.Doctor(h2)

	s.Faults.FilterFrames(stranger, fmt.Sprintf(
		"type filter hook ingress device eth0 priority 0; arp daddr ip %s arp saddr ip != 0.0.0.0 drop", s.VIP))
	bindSilently(s, stranger, "eth0")
	onOwner, onStandby := s.CLI.Doctor(h1), s.CLI.Doctor(h2)
	s.Pass(scene.Calm)
	s.Faults.Forgets(stranger)
	ownership.Unbroken()
	s.CLI.Found(before, "conflicts", "ok")
	s.Contains(s.CLI.Found(onOwner, "conflicts", "skipped").Found, "run doctor on a standby")
	s.Contains(s.CLI.Found(onStandby, "conflicts", "problem").Found, stranger.MAC.String())
}

func testDoctorSkipsIPv6(s *scene.Scene) {
	for _, p := range s.StartOn(scene.Config{}, s.Servers[:2]...) {
		s.Contains(s.CLI.Found(s.CLI.Doctor(p.Host), "conflicts", "skipped").Found, "with IPv6")
	}
}

func testStatusFindsAnotherProgram(s *scene.Scene) {
	h1, h2, h3 := s.Servers[0], s.Servers[1], s.Servers[2]
	s.StartAll(scene.Config{VIP: `on_conflict = "log"`})
	s.Await(s.ServesAll(h1))
	bindSilently(s, h2, "lo")
	s.Await(s.CLI.NoteSays(h1, "bound to lo"))
	s.CLI.Succeed(h1, "status")
	s.NoError(h2.RemoveAddress("lo", scene.PrefixOf(s.VIP)))
	s.Await(s.Store.AllContend(h2))

	s.NoError(h2.AddAddress("eth0", scene.PrefixOf(s.VIP)))
	s.Await(s.CLI.NoteSays(h1, "bound to eth0"))
	s.Contains(s.CLI.Fail(h1, "status").Stderr, "two owners: "+s.VIP.String())
	s.Contains(s.CLI.Found(s.CLI.Doctor(h3), "conflicts", "problem").Found, "another program on h2")
}

func testDoctorKeepsTheRate(s *scene.Scene) {
	h := s.Servers[0]
	s.Start(h, scene.Capped)
	s.AwaitWithin(2*time.Minute, s.OwnedBy(h))
	s.AwaitWithin(time.Minute, s.Traffic.AllAnnounced())
	s.Traffic.QuietWhile(s.Traffic.Meter(), "doctor", scene.InspectionLimit, func() {
		s.Contains(s.CLI.Found(s.CLI.Doctor(h), "conflicts", "skipped").Found, "max_arp_rate")
	})
}

// bindSilently binds the address as another program does, until the end of the test. From now on two hosts may answer.
func bindSilently(s *scene.Scene, h *lab.Host, ifname string) {
	began := time.Now()
	s.Excused = func(d lab.Double) bool { return d.At.After(began) }
	s.NoError(h.AddAddress(ifname, scene.PrefixOf(s.VIP)))
	s.T.Cleanup(func() { s.Faults.Forgets(h) })
}
