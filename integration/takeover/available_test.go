package takeover

// An address that can be served is served, also beside a fault that lasts.

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestDeadGateway ends the owner's host after the gateway has been down for a while. The members are the witnesses again.
func TestDeadGateway(t *testing.T) {
	scene.NeedsLong(t)
	s := scene.NewWithClients(t)
	h1 := s.StartAll(scene.Config{})[0].Host
	s.OwnerHeard()
	s.NoError(s.Gateway.Unplug("eth0"))
	t.Cleanup(func() { s.NoError(s.Gateway.Plug("eth0")) })
	s.Pass(15 * time.Second)
	s.Faults.Dies(h1)
	s.Traffic.Seen(h1, s.TakenOver(h1))
	s.Traffic.GapsBelow(scene.QuickEnough)
}

// TestDrainOfTheOnlyFitHost leaves the address where its service runs, until another host is fit.
func TestDrainOfTheOnlyFitHost(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	h1, h2 := s.Servers[0], s.Servers[1]
	up := func(h *lab.Host) string { return filepath.Join(h.Dir, s.Name+".up") }
	s.NoError(os.WriteFile(up(h1), nil, 0o644))
	for _, h := range []*lab.Host{h1, h2} {
		s.StartWith(s.HCL(scene.Config{VIP: `require = ["up"]`})+
			fmt.Sprintf("check \"up\" {\ncommand = [\"test\", \"-e\", %q]\n}\n", up(h)), h)
		s.Await(s.OwnedBy(h1))
	}
	s.Await(s.CLI.NoteSays(h1, "h2 is not fit: check up: exit"))
	ownership := s.Ownership(s.InstanceOn(h1))

	s.Contains(s.CLI.Fail(h1, "drain").Stderr, "no other member is fit")
	s.Pass(scene.Calm)
	ownership.Unbroken()

	s.NoError(os.WriteFile(up(h2), nil, 0o644))
	s.Await(s.OwnedBy(h2))
	s.Traffic.Seen(h1, h2)
}

// TestSuccessorHasJustDiedUnseen is TestSuccessorHasJustDied for an owner that does not see its own transfer in time,
// and for one that sends no frame in a handover.
func TestSuccessorHasJustDiedUnseen(t *testing.T) {
	scene.NeedsLong(t)
	for name, leave := range map[string]func(s *scene.Scene, owner *lab.Process){
		"stop":  func(s *scene.Scene, owner *lab.Process) { s.Signal(owner, syscall.SIGTERM) },
		"drain": func(s *scene.Scene, owner *lab.Process) { s.Store.Put(scene.DrainKey(owner.Host.Name), "") },
	} {
		for _, nuisance := range []string{"late watch", "cap"} {
			t.Run(name+", "+nuisance, func(t *testing.T) {
				s := scene.NewWithClients(t)
				front, c := s.Faults.Front(s.Servers[0]), s.Faults.ViaFront()
				if nuisance == "cap" {
					c.Env = scene.Capped.Env
				} else {
					front.DelayWatches(600 * time.Millisecond)
				}
				owner := s.StartOn(c, s.Servers[0])[0]
				s.StartInLine(scene.Config{Env: c.Env}, s.Servers[1:]...)
				s.Pass(scene.UnknownOwnerGone)
				s.Faults.Dies(s.Servers[1])
				leave(s, owner)
				s.Await(s.OwnedBy(s.Servers[2]))
				s.Traffic.NoLongGap()
			})
		}
	}
}

// TestGroupThatNobodyCanSendFor mutes the second interface of every host. Each may try once; then the other address rests.
func TestGroupThatNobodyCanSendFor(t *testing.T) {
	scene.NeedsLong(t)
	inside, outside := scene.IPv4.Next(), scene.Addr(10, 98, 0, 100)
	s := scene.NewWith(t, scene.SharedLabOf(t, lab.Clients), scene.EveryAddress, inside, outside)
	addInterface(s)
	for _, h := range s.Servers {
		s.Faults.FilterFrames(h, "type filter hook egress device \"eth1\" priority 0; ether type arp drop")
	}
	s.StartWith(s.Head(scene.Config{})+scene.GroupBlock("router", "", s.VIPs...), s.Servers...)
	s.Owner()
	s.Pass(100 * time.Second)
	owners := lab.HostsOf(s.Wire.Owned(inside))
	t.Logf("owners in 100 s: %v", owners)
	s.LessOrEqual(len(owners), len(s.Servers), "owners of %s", inside)
	s.Owner()
}
