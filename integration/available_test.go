package integration

// An address that can be served is served, also beside a fault that lasts.

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// longEnv, if set, also runs the tests that wait for half a minute or more.
const longEnv = "INTEGRATION_LONG"

func needsLong(t *testing.T) {
	t.Helper()
	if os.Getenv(longEnv) == "" {
		t.Skipf("takes long: set %s=1, as make soak-lab does", longEnv)
	}
}

// TestDeadGateway ends the owner's host after the gateway has been down for a while. The members are the witnesses again.
func TestDeadGateway(t *testing.T) {
	needsLong(t)
	s := newClientsScene(t)
	h1 := s.startAll(config{sessionTTL: defaultSessionTTL})[0].Host
	s.ownerHeard()
	s.NoError(s.Gateway.Unplug("eth0"))
	t.Cleanup(func() { s.NoError(s.Gateway.Plug("eth0")) })
	s.pass(15 * time.Second)
	s.dies(h1)
	s.seen(h1, s.takenOver(h1))
	s.gapsBelow(quickEnough)
}

// TestDrainOfTheOnlyFitHost leaves the address where its service runs, until another host is fit.
func TestDrainOfTheOnlyFitHost(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	h1, h2 := s.Servers[0], s.Servers[1]
	up := func(h *lab.Host) string { return filepath.Join(h.Dir, s.name+".up") }
	s.NoError(os.WriteFile(up(h1), nil, 0o644))
	for _, h := range []*lab.Host{h1, h2} {
		s.startWith(s.hcl(config{vip: `require = ["up"]`})+
			fmt.Sprintf("check \"up\" {\ncommand = [\"test\", \"-e\", %q]\ninterval = \"2s\"\ntimeout = \"1900ms\"\nrise = 1\n}\n", up(h)), h)
		s.await(s.ownedBy(h1))
	}
	s.await(s.noteSays(h1, "h2 is not fit: check up: exit"))
	tenure := s.tenure(s.instanceOn(h1))

	s.Contains(s.fail(h1, "drain").stderr, "no other member is fit")
	s.pass(calm)
	tenure.unbroken()

	s.NoError(os.WriteFile(up(h2), nil, 0o644))
	s.await(s.ownedBy(h2))
	s.seen(h1, h2)
}

// TestSuccessorHasJustDiedUnseen is TestSuccessorHasJustDied for an owner that does not see its own transfer in time,
// and for one that sends no frame in a handover.
func TestSuccessorHasJustDiedUnseen(t *testing.T) {
	needsLong(t)
	for name, leave := range map[string]func(s *scene, owner *lab.Process){
		"stop":  func(s *scene, owner *lab.Process) { s.signal(owner, syscall.SIGTERM) },
		"drain": func(s *scene, owner *lab.Process) { s.put(drainKey(owner.Host.Name), "") },
	} {
		for _, nuisance := range []string{"late watch", "cap"} {
			t.Run(name+", "+nuisance, func(t *testing.T) {
				s := newClientsScene(t)
				front, c := s.front(s.Servers[0]), s.viaFront()
				if nuisance == "cap" {
					c.env = capped.env
				} else {
					front.DelayWatches(600 * time.Millisecond)
				}
				owner := s.startOn(c, s.Servers[0])[0]
				s.startInLine(config{env: c.env}, s.Servers[1:]...)
				s.pass(unknownOwnerGone)
				s.dies(s.Servers[1])
				leave(s, owner)
				s.await(s.ownedBy(s.Servers[2]))
				s.noLongGap()
			})
		}
	}
}

// TestGroupThatNobodyCanSendFor mutes the second interface of every host. Each may try once; then the other address rests.
func TestGroupThatNobodyCanSendFor(t *testing.T) {
	needsLong(t)
	inside, outside := ipv4.addr(int(addresses.Add(1))), addr(10, 98, 0, 100)
	s := newSceneWith(t, sharedLabOf(t, lab.Clients), everyAddress, inside, outside)
	s.addInterface()
	for _, h := range s.Servers {
		s.filterFrames(h, "type filter hook egress device \"eth1\" priority 0; ether type arp drop")
	}
	s.startWith(s.head(config{})+groupBlock("router", "", s.vips...), s.Servers...)
	s.owner()
	s.pass(100 * time.Second)
	owners := lab.HostsOf(s.observer.Owned(inside))
	t.Logf("owners in 100 s: %v", owners)
	s.LessOrEqual(len(owners), len(s.Servers), "owners of %s", inside)
	s.owner()
}
