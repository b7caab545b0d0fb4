package integration

// on_outage = "keep" never leaves an address down for longer than "release" would.

import (
	"fmt"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// inOutageModes runs a test with each value of on_outage, and the default session_ttl.
func inOutageModes(t *testing.T, test func(t *testing.T, c config)) {
	for _, mode := range []string{"release", "keep"} {
		t.Run(mode, func(t *testing.T) {
			test(t, config{sessionTTL: defaultSessionTTL, vip: fmt.Sprintf("on_outage = %q", mode)})
		})
	}
}

// TestKeepUnderSystemd takes Consul's servers away for longer than it takes the watchdog of the shipped unit to end a
// process whose loop stands still from the hold deadline on.
func TestKeepUnderSystemd(t *testing.T) {
	needsLong(t)
	needsSystemd(t)
	t.Parallel()
	s := newSceneIn(t, ownLab(t, lab.Clients.Cluster()))
	h1 := s.Servers[0]
	b := s.bootShipped(h1, s.listening()+s.hcl(config{vip: keepLine, sessionTTL: defaultSessionTTL}))
	s.await(s.ownedBy(h1))
	s.startStandby(s.Servers[1], config{vip: keepLine, sessionTTL: defaultSessionTTL})
	pid, events := b.mainPID(), s.monitor(h1)

	revive := s.killConsul(s.ConsulServers...)
	s.pass(defaultSessionTTL + 2*lab.WatchdogPeriod)
	s.Equal(pid, b.mainPID(), "the process: %s", b.journal("warning"))
	s.holds(b.logs("keeping the address"))
	_, health := s.ask(h1, "/healthz")
	s.NotContains(health, "stuck")
	revive()
	s.awaitWithin(leftToKeeper+soon, s.ownedBy(h1))
	s.holds(removed(events, s.vip, false))
	s.seen(h1)
	s.noLongGap()
	b.does("systemctl", "stop", unit)
}

// TestKeepAfterAKillBesideRefusals kills the owner while Consul refuses a request of the standby every nine seconds.
// A lock is not left to a keeper that is dead.
func TestKeepAfterAKillBesideRefusals(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	procs, fronts := s.startKeeping(config{}, s.Servers[:2]...)
	var refused time.Time
	s.NoError(procs[0].Kill())
	s.await(condition{"the standby to take over", func() error {
		if time.Since(refused) > 9*time.Second {
			withoutLeader(fronts[1])
			s.await(replaced(fronts[1], 1))
			fronts[1].PassOn()
			refused = time.Now()
		}
		return s.ownedBy(procs[1].Host).seen()
	}})
	s.noLongGap()
}

// TestKeepWhenTheLeaderDies ends the owner's host, which is the leader of a Consul with default timing. The address is
// back as soon as there is another leader. That one frees the lock, unless a steal comes first, so the host check is off.
func TestKeepWhenTheLeaderDies(t *testing.T) {
	needsLong(t)
	t.Parallel()
	inOutageModes(t, func(t *testing.T, c config) {
		const longestRetry = 5 * time.Second // the longest pause between two requests to Consul
		s := newSceneIn(t, ownLab(t, lab.ClusterConfig{RaftMultiplier: consulDefault}))
		c.vip += "\nhost_check { misses = 0 }"
		victim := s.startOn(c, s.ranked(true)...)[0].Host
		s.useServerBut(victim)
		s.ownerHeard()
		s.dies(victim)
		s.leaderBack()
		elected := time.Now()
		s.takenOver(victim)
		gap := s.client.Report().Longest()
		t.Logf("%v without an answer, %v of it with a leader", gap.Length(), gap.To.Sub(elected))
		s.Less(ran(elected, gap.To), longestRetry+quickEnough, "time without an answer after the election")
	})
}

// TestKeepWithTwoHosts has the only standby die and take the quorum along, where there is no gateway. Without a witness
// the owner cannot keep the address, but it serves until its hold deadline.
func TestKeepWithTwoHosts(t *testing.T) {
	needsLong(t)
	inOutageModes(t, func(t *testing.T, c config) {
		s := newScene(t)
		h1, h2 := s.Servers[0], s.Servers[1]
		s.startOn(c, h1, h2)
		s.ownerHeard()
		s.killConsul(s.Servers[1:]...)
		died := time.Now()
		s.NoError(h2.Unplug("eth0"))
		t.Cleanup(func() { s.NoError(h2.Plug("eth0")) })
		s.NoError(s.instanceOn(h2).Kill())
		s.awaitWithin(defaultSessionTTL+slack, s.notOn(h1))
		served := time.Since(died)
		t.Logf("the address went after %v", served)
		s.Greater(served, 2*defaultSessionTTL/3, "time for which the owner served without Consul")
	})
}

// TestKeepAfterAClaimInAnOutage has a stranger claim one of two addresses before the hold deadline. The other one is kept.
func TestKeepAfterAClaimInAnOutage(t *testing.T) {
	t.Parallel()
	s := newDualScene(t, sharedLab(t))
	procs, fronts := s.startKeeping(config{}, s.Servers[0])
	p, other := procs[0], s.vips[1]
	events := s.monitor(p.Host)
	withoutLeader(fronts...)
	s.await(replaced(fronts[0], retries))
	s.claim(lab.ARPRequest, strangerMAC)
	s.await(s.onlyOn(p.Host, other))
	s.awaitWithin(holdTime+slack, tells(p, "keeping the address", other.String()))
	s.pass(calm)
	s.running(p)
	s.holds(removed(events, other, false))

	fronts[0].PassOn()
	s.awaitWithin(leftToKeeper+soon, s.allOn(p.Host, s.vips...))
	s.holds(removed(events, other, false))
	s.running(p)
}
