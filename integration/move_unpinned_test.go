package integration

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/internal/testkit/releases"
)

// TestMoveWithoutPin moves an address to the worst placed node, which then stops.
func TestMoveWithoutPin(t *testing.T) {
	inFamilies(t, func(_ *testing.T, s *scene, _ family) {
		h1, h2, h3 := s.Servers[0], s.Servers[1], s.Servers[2]
		s.startOn(config{vip: "priority = 10"}, h1, h2)
		last := s.startStandby(h3, config{})
		s.succeed(h2, "move", s.vip.String(), "-to="+h1.Name) // a pin that must go

		out := s.succeed(h2, "move", s.vip.String(), "-to="+h3.Name, "-pin=false")
		s.Regexp(fmt.Sprintf(`^%s: %s -> %s in %s, not pinned\n$`, s.vip, h1.Name, h3.Name, took), out)
		s.await(s.ownedBy(h3))
		s.Empty(s.status(h2).text("note"), "no pin and no request is left")
		s.seen(h1, h3) // before h3 gives it away
		s.stop(last)
		s.seen(h1, h3, s.takenOver(h3))
	})
}

// TestMoveWithoutPinInterrupted ends the command while a frozen owner keeps it waiting. After
// SIGINT the request is gone. After SIGKILL it takes effect, once, and failover works.
func TestMoveWithoutPinInterrupted(t *testing.T) {
	s := newScene(t)
	procs := s.startAll(config{sessionTTL: 2 * time.Minute, deadMan: time.Minute, consul: `  check_ttl = "0s"`}) // these outlast the freeze
	h1, h3 := procs[0].Host, procs[2].Host
	s.freeze(procs[0])
	for _, signal := range []syscall.Signal{syscall.SIGINT, syscall.SIGKILL} {
		move := s.launch(h3, "move", lab.Command{Args: []string{s.ConsulVIP, "move", s.vip.String(), "-to=" + h3.Name, "-pin=false", "-prefix=" + s.name}})
		s.retry("the request", func() error {
			pair, err := s.read(releaseKey(s.vip))
			if err == nil && pair == nil {
				err = fmt.Errorf("there is no key %s", releaseKey(s.vip))
			}
			return err
		})
		s.signal(move, signal)
		s.await(ended(move))
		s.Empty(s.pin())
		s.Equal(signal == syscall.SIGKILL, s.get(releaseKey(s.vip)) != nil, "whether the request stays after %v", signal)
	}
	s.signal(procs[0], syscall.SIGCONT)
	s.awaitWithin(2*soon, s.ownedBy(h3))
	s.Nil(s.get(releaseKey(s.vip)))
	s.seen(h1, h3) // before h3 gives it away
	s.stop(procs[2])
	s.seen(h1, h3, s.takenOver(h3))
}

// TestMoveWithoutPinFromARelease has an owner of 0.2.0, which knows no request for a certain successor.
func TestMoveWithoutPinFromARelease(t *testing.T) {
	old := releasedBinary(t, releases.Commit("0.2.0"))
	s := newScene(t)
	h1, h2, h3 := s.Servers[0], s.Servers[1], s.Servers[2]
	s.startAs(h1, lab.Command{Args: []string{old, "agent", "-config=" + s.configure(h1, s.hcl(config{}))}})
	s.await(s.ownedBy(h1))
	s.startStandby(h2, config{vip: "priority = 10"})
	s.startStandby(h3, config{})
	move := func(to *lab.Host) []string { return []string{"move", s.vip.String(), "-to=" + to.Name, "-pin=false"} }

	s.Contains(s.fail(h2, move(h3)...).stderr, h1.Name+" runs an older version")
	s.Empty(s.status(h2).text("note"), "nothing is written")
	owners := []*lab.Host{h1}
	for _, to := range []*lab.Host{h2, h1} { // the best placed node, and back
		s.succeed(h2, move(to)...)
		s.await(s.ownedBy(to))
		owners = append(owners, to)
		s.seen(owners...)
	}
}
