package outage

// on_outage = "keep" never leaves an address down for longer than "release" would.

import (
	"fmt"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// inOutageModes runs a test with each value of on_outage.
func inOutageModes(t *testing.T, test func(t *testing.T, c scene.Config)) {
	for _, mode := range []string{"release", "keep"} {
		t.Run(mode, func(t *testing.T) {
			test(t, scene.Config{VIP: fmt.Sprintf("on_outage = %q", mode)})
		})
	}
}

// TestKeepUnderSystemd takes Consul's servers away for longer than it takes the watchdog of the shipped unit to end a
// process whose loop stands still from the hold deadline on.
func TestKeepUnderSystemd(t *testing.T) {
	scene.NeedsLong(t)
	scene.NeedsSystemd(t)
	t.Parallel()
	s := scene.NewIn(t, scene.OwnLab(t, lab.Clients.Cluster()))
	h1 := s.Servers[0]
	b := s.BootShipped(h1, s.HTTP.Listening()+s.HCL(scene.Config{VIP: scene.KeepLine}))
	s.Await(s.OwnedBy(h1))
	s.StartStandby(s.Servers[1], scene.Config{VIP: scene.KeepLine})
	pid, events := b.MainPID(), s.Addresses.Monitor(h1)

	revive := s.Faults.KillConsul(s.ConsulServers...)
	s.Pass(scene.SessionTTL + 2*lab.WatchdogPeriod)
	s.Equal(pid, b.MainPID(), "the process: %s", b.Journal("warning"))
	s.Holds(b.Logs("keeping the address"))
	_, health := s.HTTP.Ask(h1, "/healthz")
	s.NotContains(health, "stuck")
	revive()
	s.AwaitWithin(leftToKeeper+scene.Soon, s.OwnedBy(h1))
	s.Holds(scene.Removed(events, s.VIP, false))
	s.Traffic.Seen(h1)
	s.Traffic.NoLongGap()
	b.Does("systemctl", "stop", scene.Unit)
}

// TestKeepAfterAKillBesideRefusals kills the owner while Consul refuses a request of the standby every nine seconds.
// A lock is not left to a keeper that is dead.
func TestKeepAfterAKillBesideRefusals(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	procs, fronts := startKeeping(s, scene.Config{}, s.Servers[:2]...)
	var refused time.Time
	s.NoError(procs[0].Kill())
	s.Await(scene.Expect("the standby to take over", func() error {
		if time.Since(refused) > 9*time.Second {
			withoutLeader(fronts[1])
			s.Await(replaced(fronts[1], 1))
			fronts[1].PassOn()
			refused = time.Now()
		}
		return s.OwnedBy(procs[1].Host).Seen()
	}))
	s.Traffic.NoLongGap()
}

// TestKeepWhenTheLeaderDies ends the owner's host, which is the leader of a Consul with default timing. The address is
// back as soon as there is another leader. That one frees the lock, unless a steal comes first, so the host check is off.
func TestKeepWhenTheLeaderDies(t *testing.T) {
	scene.NeedsLong(t)
	t.Parallel()
	inOutageModes(t, func(t *testing.T, c scene.Config) {
		const longestRetry = 5 * time.Second // the longest pause between two requests to Consul
		s := scene.NewIn(t, scene.OwnLab(t, lab.ClusterConfig{RaftMultiplier: consulDefault}))
		c.VIP += "\nhost_check { misses = 0 }"
		victim := s.StartOn(c, s.Ranked(true)...)[0].Host
		s.UseServerBut(victim)
		s.OwnerHeard()
		s.Faults.Dies(victim)
		s.Faults.LeaderBack()
		elected := time.Now()
		s.TakenOver(victim)
		gap := s.Pinger.Report().Longest()
		t.Logf("%v without an answer, %v of it with a leader", gap.Length(), gap.To.Sub(elected))
		s.Less(scene.Ran(elected, gap.To), longestRetry+scene.QuickEnough, "time without an answer after the election")
	})
}

// TestKeepWithTwoHosts has the only standby die and take the quorum along, where there is no gateway. Without a witness
// the owner cannot keep the address, but it serves until its hold deadline.
func TestKeepWithTwoHosts(t *testing.T) {
	scene.NeedsLong(t)
	inOutageModes(t, func(t *testing.T, c scene.Config) {
		s := scene.New(t)
		h1, h2 := s.Servers[0], s.Servers[1]
		s.StartOn(c, h1, h2)
		s.OwnerHeard()
		s.Faults.KillConsul(s.Servers[1:]...)
		died := time.Now()
		s.NoError(h2.Unplug("eth0"))
		t.Cleanup(func() { s.NoError(h2.Plug("eth0")) })
		s.NoError(s.InstanceOn(h2).Kill())
		s.AwaitWithin(scene.SessionTTL+scene.Slack, s.Addresses.NotOn(h1))
		served := time.Since(died)
		t.Logf("the address went after %v", served)
		s.Greater(served, 2*scene.SessionTTL/3, "time for which the owner served without Consul")
	})
}

// TestKeepAfterAClaimInAnOutage has a stranger claim one of two addresses before the hold deadline. The other one is kept.
func TestKeepAfterAClaimInAnOutage(t *testing.T) {
	t.Parallel()
	s := scene.NewDual(t, scene.SharedLab(t))
	procs, fronts := startKeeping(s, scene.Config{}, s.Servers[0])
	p, other := procs[0], s.VIPs[1]
	events := s.Addresses.Monitor(p.Host)
	withoutLeader(fronts...)
	s.Await(replaced(fronts[0], retries))
	s.Faults.Claim(lab.ARPRequest, scene.StrangerMAC)
	s.Await(s.Addresses.OnlyOn(p.Host, other))
	s.AwaitWithin(scene.HoldTime+scene.Slack, scene.Tells(p, "keeping the address", other.String()))
	s.Pass(scene.Calm)
	s.Running(p)
	s.Holds(scene.Removed(events, other, false))

	fronts[0].PassOn()
	s.AwaitWithin(leftToKeeper+scene.Soon, s.Addresses.AllOn(p.Host, s.VIPs...))
	s.Holds(scene.Removed(events, other, false))
	s.Running(p)
}
