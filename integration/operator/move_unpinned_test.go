package operator

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
	"github.com/consul-vip/consul-vip/internal/testkit/releases"
)

// TestMoveWithoutPin moves an address to the worst placed node, which then stops.
func TestMoveWithoutPin(t *testing.T) {
	scene.InFamilies(t, func(_ *testing.T, s *scene.Scene, _ scene.Family) {
		h1, h2, h3 := s.Servers[0], s.Servers[1], s.Servers[2]
		s.StartOn(scene.Config{VIP: "priority = 10"}, h1, h2)
		last := s.StartStandby(h3, scene.Config{})
		s.CLI.Succeed(h2, "move", s.VIP.String(), "-to="+h1.Name) // a pin that must go

		out := s.CLI.Succeed(h2, "move", s.VIP.String(), "-to="+h3.Name, "-pin=false")
		s.Regexp(fmt.Sprintf(`^%s: %s -> %s in %s, not pinned\n$`, s.VIP, h1.Name, h3.Name, took), out)
		s.Await(s.OwnedBy(h3))
		s.Empty(s.CLI.Status(h2).Text("note"), "no pin and no request is left")
		s.Traffic.Seen(h1, h3) // before h3 gives it away
		s.Stop(last)
		s.Traffic.Seen(h1, h3, s.TakenOver(h3))
	})
}

// TestMoveWithoutPinInterrupted ends the command while a frozen owner keeps it waiting. After
// SIGINT the request is gone. After SIGKILL it takes effect, once, and failover works.
func TestMoveWithoutPinInterrupted(t *testing.T) {
	s := scene.New(t)
	procs := s.StartAll(scene.Config{SessionTTL: 2 * time.Minute, DeadMan: time.Minute, Consul: `  check_ttl = "0s"`}) // these outlast the freeze
	h1, h3 := procs[0].Host, procs[2].Host
	s.Faults.Freeze(procs[0])
	for _, signal := range []syscall.Signal{syscall.SIGINT, syscall.SIGKILL} {
		move := s.Launch(h3, "move", lab.Command{Args: []string{s.ConsulVIP, "move", s.VIP.String(), "-to=" + h3.Name, "-pin=false", "-prefix=" + s.Name}})
		s.Retry("the request", func() error {
			pair, err := s.Store.Read(scene.ReleaseKey(s.VIP))
			if err == nil && pair == nil {
				err = fmt.Errorf("there is no key %s", scene.ReleaseKey(s.VIP))
			}
			return err
		})
		s.Signal(move, signal)
		s.Await(scene.Ended(move))
		s.Empty(s.Store.Pin())
		s.Equal(signal == syscall.SIGKILL, s.Store.Get(scene.ReleaseKey(s.VIP)) != nil, "whether the request stays after %v", signal)
	}
	s.Signal(procs[0], syscall.SIGCONT)
	s.AwaitWithin(2*scene.Soon, s.OwnedBy(h3))
	s.Nil(s.Store.Get(scene.ReleaseKey(s.VIP)))
	s.Traffic.Seen(h1, h3) // before h3 gives it away
	s.Stop(procs[2])
	s.Traffic.Seen(h1, h3, s.TakenOver(h3))
}

// TestMoveWithoutPinFromARelease has an owner of 0.2.0, which knows no request for a certain successor.
func TestMoveWithoutPinFromARelease(t *testing.T) {
	old := scene.ReleasedBinary(t, releases.Commit("0.2.0"))
	s := scene.New(t)
	h1, h2, h3 := s.Servers[0], s.Servers[1], s.Servers[2]
	s.StartAs(h1, lab.Command{Args: []string{old, "agent", "-config=" + s.Configure(h1, s.HCL(scene.Config{}))}})
	s.Await(s.OwnedBy(h1))
	s.StartStandby(h2, scene.Config{VIP: "priority = 10"})
	s.StartStandby(h3, scene.Config{})
	move := func(to *lab.Host) []string { return []string{"move", s.VIP.String(), "-to=" + to.Name, "-pin=false"} }

	s.Contains(s.CLI.Fail(h2, move(h3)...).Stderr, h1.Name+" runs an older version")
	s.Empty(s.CLI.Status(h2).Text("note"), "nothing is written")
	owners := []*lab.Host{h1}
	for _, to := range []*lab.Host{h2, h1} { // the best placed node, and back
		s.CLI.Succeed(h2, move(to)...)
		s.Await(s.OwnedBy(to))
		owners = append(owners, to)
		s.Traffic.Seen(owners...)
	}
}
