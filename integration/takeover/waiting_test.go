package takeover

// What happens to keepalived's master while the agents wait beside it.

import (
	"fmt"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

const (
	// virtualMAC is that of keepalived's router 61.
	virtualMAC = "00:00:5e:00:01:3d"
	// afterLongBackoff is the number of tries after which the next one is 16 s away. That try could meet a stall.
	afterLongBackoff = 5
)

// TestWaitBesideKeepalived has a lab of its own, because keepalived changes the hosts' settings for a virtual MAC.
func TestWaitBesideKeepalived(t *testing.T) {
	l := scene.OwnLab(t, lab.Clients.Cluster())
	t.Run("many addresses", func(t *testing.T) { waitForMany(scene.NewWith(t, l, time.Minute, scene.Addrs(14, 1, 200)...)) })
	t.Run("the master stalls and dies", func(t *testing.T) { masterStallsAndDies(scene.NewIn(t, l)) })
	t.Run("a virtual MAC leaves the members", func(t *testing.T) { virtualMACLeaves(scene.NewIn(t, l)) })
}

func waitForMany(s *scene.Scene) {
	master := s.Servers[0]
	daemon := startKeepalived(s, master, "0.1", "garp_master_repeat 1", "garp_master_delay 0")
	s.Await(s.Addresses.AllOn(master, s.VIPs...))
	meter, began := s.Traffic.Meter(), time.Now()
	startWaiting(s, `on_outage = "failover"`, s.Servers...)
	s.AwaitWithin(time.Minute, backsOffFrom(s, master, 3))
	for _, h := range s.Servers {
		s.T.Logf("%s: %d ARP frames in %v, %d in the busiest second", h.Name, meter.Total(h, lab.ARPFrames), time.Since(began), meter.Peak(h, lab.ARPFrames))
	}
	stopKeepalived(s, daemon)
	s.Await(s.Addresses.AllBound())
}

func masterStallsAndDies(s *scene.Scene) {
	master, backup := s.Servers[0], s.Servers[1]
	startKeepalived(s, master, "1")
	s.Await(s.ServesAll(master))
	startKeepalived(s, backup, "1")
	agents := startWaiting(s, "", s.Servers...)
	s.AwaitWithin(time.Minute, backsOffFrom(s, master, afterLongBackoff))
	snapshot(s, master)
	noneHasBound(s, agents)

	s.NoError(master.Stall())
	s.T.Cleanup(func() {
		s.Excused = func(lab.Double) bool { return true } // both daemons are the master
		s.NoError(master.Resume())
	})
	s.Await(backsOffFrom(s, backup, 1))
	noneHasBound(s, agents)
}

func virtualMACLeaves(s *scene.Scene) {
	member, outsider := s.Servers[0], s.Servers[1]
	first := startKeepalived(s, member, "0.1", "use_vmac")
	s.Await(scene.Outputs(first, "Entering MASTER STATE"))
	agents := startWaiting(s, "", member, s.Servers[2])
	s.AwaitWithin(time.Minute, backsOffFromMAC(s, virtualMAC, afterLongBackoff))
	second := startKeepalived(s, outsider, "0.1", "use_vmac") // so quick that the MAC never seems silent
	s.Await(scene.Outputs(second, "Entering BACKUP STATE"))
	stopKeepalived(s, first)
	s.Await(scene.Outputs(second, "Entering MASTER STATE"))
	s.Await(s.Store.MemberWith(member, s.VIP, 100))
	snapshot(s, outsider)
	noneHasBound(s, agents)

	began := time.Now()
	stopKeepalived(s, second)
	s.Await(s.Addresses.AllBound())
	s.T.Log("served after", time.Since(began))
}

// TestWaitBesideALostCarrier has the address configured on a member's host, whose carrier drops for 2 s. That member then reports
// its link instead of the other program, although it keeps the address.
func TestWaitBesideALostCarrier(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"release", "failover"} {
		scene.RunTries(t, mode, func(t *testing.T) {
			s := scene.NewIn(t, scene.OwnLab(t, lab.Clients.Cluster()))
			member := s.Servers[0]
			s.NoError(member.AddAddress("eth0", scene.PrefixOf(s.VIP)))
			agents := startWaiting(s, fmt.Sprintf("on_outage = %q", mode), s.Servers...)
			s.AwaitWithin(time.Minute, backsOffFrom(s, member, afterLongBackoff))
			s.Pass(time.Second) // until the agents have asked for the address

			began := time.Now()
			s.NoError(member.Unplug("eth0"))
			s.Await(s.CLI.NoteSays(s.Servers[1], "the link is down"))
			s.Pass(2*time.Second - time.Since(began))
			s.NoError(member.Plug("eth0"))
			s.Pass(2 * time.Second)
			s.Await(s.AnsweredBy(member))
			noneHasBound(s, agents)

			s.NoError(member.RemoveAddress("eth0", scene.PrefixOf(s.VIP)))
			within(s, time.Now(), s.Addresses.AllBound())
		})
	}
}

// startWaiting starts agents as the shipped unit does. The first host must be the one that has the addresses.
func startWaiting(s *scene.Scene, vip string, hosts ...*lab.Host) (agents []*lab.Process) {
	s.T.Helper()
	c := scene.Config{VIP: vip, Env: []string{"WAIT_IF_BOUND=true"}}
	for _, h := range hosts {
		agents = append(agents, s.Start(h, c))
		s.Await(scene.Mentions(s.InstanceOn(h), "session created"))
	}
	return agents
}

// snapshot stalls a host that the agents have just asked for the address.
func snapshot(s *scene.Scene, h *lab.Host) {
	s.T.Helper()
	s.Pass(time.Second)
	s.NoError(h.Stall())
	s.Pass(1500 * time.Millisecond)
	s.NoError(h.Resume())
	s.Pass(time.Second)
}

func noneHasBound(s *scene.Scene, agents []*lab.Process) {
	s.T.Helper()
	for _, p := range agents {
		s.Zero(scene.Mentioned(p, "no station has the address"), "%s has taken the address for free", p.Host.Name)
	}
}
