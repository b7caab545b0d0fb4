package integration

// on_outage = "failover".

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/internal/testkit/releases"
)

// observed is the part of a configuration that lets a test ask the instance of a host while Consul is away.
func (s *scene) observed(h *lab.Host) string {
	return fmt.Sprintf("socket = %q\n", s.socketOf(h)) + s.listening()
}

// startFailover starts an instance on each host, with a configuration that may depend on it. The first one is the owner.
func (s *scene) startFailover(hcl func(*lab.Host) string, hosts ...*lab.Host) {
	s.t.Helper()
	for _, h := range hosts {
		s.startWith(s.observed(h)+hcl(h), h)
		s.await(s.ownedBy(hosts[0]))
	}
	s.knowEachOther()
}

// TestFailoverOfTheLeader has three hosts that are the servers of a Consul with default timing. The leader loses its
// power, and after the election the next owner does, which takes the quorum along.
func TestFailoverOfTheLeader(t *testing.T) {
	t.Parallel()
	s := newSceneIn(t, ownLab(t, lab.ClusterConfig{Gateway: true, RaftMultiplier: consulDefault}))
	hosts := s.ranked(true)
	s.startFailover(func(*lab.Host) string { return s.hcl(config{vip: failoverLine, sessionTTL: defaultSessionTTL}) }, hosts...)

	second := s.failsOver("the leader's death", hosts[0], s.powerOff)
	s.standsIn(second)
	s.server = s.Cluster.Of(second)
	s.getsTheLock(second, s.leaderBack)

	s.ownerHeard()
	third := s.failsOver("the second death", second, s.powerOff)
	s.standsIn(third)
}

// TestFailoverOfTwoServers has two hosts that are Consul's only servers, and an address that a service asks for. First
// the standby loses its power, and then the owner.
func TestFailoverOfTwoServers(t *testing.T) {
	t.Parallel()
	s := newSceneIn(t, ownLab(t, lab.ClusterConfig{Gateway: true, Hosts: 2}))
	h1, h2 := s.Servers[0], s.Servers[1]
	for _, h := range s.Servers {
		s.register(h, "web", api.HealthPassing, addressTag(s.vip))
	}
	s.startFailover(func(*lab.Host) string {
		return s.head(config{}) + fmt.Sprintf("pool \"lab\" {\naddresses = [%q]\nservices = [\"%s-*\"]\n%s\n}\n", lab.Subnet, s.name, failoverLine)
	}, h1, h2)
	returns := func(h *lab.Host) func() {
		return func() {
			s.powerOn(h)
			s.consulReady()
			s.NoError(s.Cluster.Of(h).API.Agent().UpdateTTL(s.name+"-web", "", api.HealthPassing)) // its service is back
			s.restart(h)
		}
	}

	events := s.monitor(h1)
	s.powerOff(h2)
	s.keeps(s.instanceOn(h1))
	s.getsTheLock(h1, returns(h2))
	s.holds(removed(events, s.vip, false))
	s.knowEachOther()

	s.failsOver("the owner's death", h1, s.powerOff)
	s.standsIn(h2)
	s.pass(durationOf(t, outageEnv, shortOutage))
	s.getsTheLock(h2, returns(h1))
}

// failoverGroup is the configuration of a group that resets connections, is fit unless the host has a file "down", and
// has a hook that keeps a diary.
func (s *scene) failoverGroup(h *lab.Host) string {
	group := groupBlock("web", failoverLine+"\nrequire = [\"up\"]", s.vips...)
	return s.head(config{}) + strings.ReplaceAll(group, "dead_man", withReset.vip+"\ndead_man") + fmt.Sprintf(`
check "up" {
  command  = ["test", "!", "-e", %q]
  interval = "2s"
  timeout  = "1900ms"
  rise     = 1
  fall     = 2
}
hook "diary" {
  groups  = ["web"]
  on      = ["acquired", "released"]
  command = ["sh", "-c", "echo $CONSUL_VIP_HOOK_EVENT >>%s"]
}
`, filepath.Join(h.Dir, "down"), filepath.Join(h.Dir, "diary"))
}

// lastHook is met when the diary of failoverGroup ends with an event.
func lastHook(h *lab.Host, event string) condition {
	return condition{"the hook of " + h.Name + " to have run last for " + event, func() error {
		if text, _ := os.ReadFile(filepath.Join(h.Dir, "diary")); !strings.HasSuffix(string(text), event+"\n") {
			return fmt.Errorf("%q", text)
		}
		return nil
	}}
}

// TestFailoverDuringAnOutage moves a group of both families for every reason while all of Consul's servers are down.
func TestFailoverDuringAnOutage(t *testing.T) {
	t.Parallel()
	cluster := lab.Clients.Cluster()
	cluster.Hosts = 5 // four are used up: a process that starts during an outage only waits
	s := newDualScene(t, ownLab(t, cluster))
	s.startFailover(s.failoverGroup, s.Servers...)
	h1 := s.Servers[0]
	w := s.waitingAt(h1, s.idleServer(h1))
	revive := s.killConsul(s.ConsulServers...)
	s.pass(durationOf(t, outageEnv, 5*time.Second))

	h := s.failsOver("a failing check", h1, func(h *lab.Host) { s.NoError(os.WriteFile(filepath.Join(h.Dir, "down"), nil, 0o644)) })
	s.standsIn(h)
	w.areReset(s.instanceOn(h1))
	s.await(lastHook(h1, "released"))
	s.await(lastHook(h, "acquired"))
	s.NoError(os.Remove(filepath.Join(h1.Dir, "down")))

	s.ownerHeard()
	unplugged := h
	h = s.failsOver("the loss of the carrier", h, func(h *lab.Host) { s.unplug(h, "eth0") })
	s.NoError(unplugged.Plug("eth0"))
	s.running(s.instances...)

	var dead []*lab.Host
	dies := func(h *lab.Host) { s.powerOff(h); dead = append(dead, h) }
	for _, event := range []struct {
		name  string
		cause func(*lab.Host)
	}{
		{"a stop", func(h *lab.Host) { s.stop(s.instanceOn(h)) }},
		{"a kill", func(h *lab.Host) { s.NoError(s.instanceOn(h).Kill()) }},
		{"a death", dies},
		{"another death", dies},
	} {
		s.ownerHeard()
		h = s.failsOver(event.name, h, event.cause)
		s.await(lastHook(h, "acquired"))
	}
	s.getsTheLock(h, func() {
		for _, h := range dead {
			s.powerOn(h)
		}
		revive()
	})
}

// startBehindFronts starts instances that ask Consul through fronts. The first one is the owner.
func (s *scene) startBehindFronts(c config, hosts ...*lab.Host) (fronts []*lab.Front) {
	s.t.Helper()
	for _, h := range hosts {
		fronts = append(fronts, s.front(h))
	}
	c.consul += s.viaFront().consul
	s.startFailover(func(*lab.Host) string { return s.hcl(c) }, hosts...)
	return fronts
}

// TestFailoverOfAHostThatReturns stops the owner's host during an outage until another one serves.
func TestFailoverOfAHostThatReturns(t *testing.T) {
	const oneOwnerWithin = 1500 * time.Millisecond
	for _, when := range []string{"during the outage", "after the outage"} {
		t.Run(when, func(t *testing.T) {
			s := newClientsScene(t)
			h1 := s.Servers[0]
			fronts := s.startBehindFronts(config{vip: failoverLine, sessionTTL: defaultSessionTTL, deadMan: 22 * time.Second}, s.Servers...)
			consulReturns := func() {
				for _, f := range fronts {
					f.PassOn()
				}
			}
			withoutLeader(fronts...)
			t.Cleanup(func() { s.NoError(h1.Resume()); s.consulReady() })
			next := s.failsOver("a stall", h1, func(h *lab.Host) { s.NoError(h.Stall()) })
			if when == "after the outage" {
				consulReturns()
				s.await(inState(s.instanceOn(next), "active"))
			}

			s.restartClient()
			back := time.Now()
			s.excused = func(d lab.Double) bool { return d.At.After(back) && ran(back, d.At) < oneOwnerWithin }
			s.NoError(h1.Resume())
			s.pass(oneOwnerWithin + calm)
			consulReturns()
			s.owner()
			t.Logf("the return: %v; %d questions had two answers", s.client.Report(), len(s.observer.Doubles()))
			s.gapsBelow(oneOwnerWithin / 3)
			s.LessOrEqual(len(slices.DeleteFunc(s.binds(), back.After)), 1, "further moves")
			s.running(s.instances...)
		})
	}
}

// binds returns when an instance has begun to serve an address.
func (s *scene) binds() (times []time.Time) {
	serving := []string{"active", "keeping", "standing_in"}
	for _, p := range s.instances {
		bound := false
		for _, e := range logged(p, "state changed") {
			before := bound
			bound = slices.Contains(serving, e.Get("state")) || before && e.Get("state") == "acquired"
			if bound && !before {
				times = append(times, e.Time())
			}
		}
	}
	return times
}

// TestFailoverOfALoneStandby cuts only a standby off from Consul. It takes nothing from the owner, and obeys a hold
// of which only the others know. Where Consul is well, a stop is a handover as in every mode.
func TestFailoverOfALoneStandby(t *testing.T) {
	t.Parallel()
	tries(t, func(t *testing.T) {
		s := newClientsScene(t)
		h1, h3 := s.Servers[0], s.Servers[2]
		fronts := s.startBehindFronts(config{vip: failoverLine}, s.Servers...)
		tenure := s.tenure(s.instanceOn(h1))
		withoutLeader(fronts[1])
		s.pass(2 * calm) // until its session has ended
		tenure.unbroken()

		s.signal(s.instanceOn(h1), syscall.SIGTERM)
		s.await(s.ownedBy(h3))
		s.handoversInTime()

		s.succeed(h3, "release", "-hold", s.vip.String())
		s.await(s.unbound())
		s.pass(2 * calm)
		s.holds(s.unbound())
		s.seen(h1, h3)
	})
}

// TestFailoverActsAsKeep kills the owner during an outage where the mode does not count. Nobody takes over, and status
// and doctor have said why.
func TestFailoverActsAsKeep(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		release, line string // of h3
		env           []string
		reason        string
	}{
		"an older member":     {release: releases.Commit("0.3.0"), line: keepLine, reason: "h3"},
		"a member without it": {line: keepLine, reason: "h3"},
		"the cap":             {line: failoverLine, env: capped.env, reason: "max_arp_rate"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			third := programs.ConsulVIP
			if test.release != "" {
				third = releasedBinary(t, test.release)
			}
			s := newClientsScene(t)
			h1, h2, h3 := s.Servers[0], s.Servers[1], s.Servers[2]
			fronts, c := []*lab.Front{s.front(h1), s.front(h2), s.front(h3)}, s.viaFront()
			c.vip, c.env = failoverLine, test.env
			s.startOn(c, h1, h2)
			c.vip = test.line
			s.startAs(h3, lab.Command{Args: []string{third, "agent", "-config=" + s.configure(h3, s.hcl(c))}, Env: c.env})
			s.await(s.memberOn(h3))
			s.await(s.statusSays(h1, "failover", test.reason))
			s.True(slices.ContainsFunc(s.findings(h1, lab.Command{Args: []string{s.ConsulVIP, "doctor", "-json", "-config=" + filepath.Join(h1.Dir, s.name+".hcl")}, Env: c.env}), func(f finding) bool {
				return f.Status == "warning" && strings.Contains(f.Found, "failover") && strings.Contains(f.Found, test.reason)
			}), "a warning of the doctor")

			withoutLeader(fronts...)
			s.NoError(s.instanceOn(h1).Kill())
			s.await(s.unbound())
			s.pass(calm)
			s.holds(s.unbound())
			s.seen(h1)
		})
	}
}
