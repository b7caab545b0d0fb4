package integration

// on_outage = "keep".

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

const (
	keepLine = `on_outage = "keep"`
	// leftToKeeper is how long after an outage the other members leave a lock to its keeper.
	leftToKeeper = 15 * time.Second

	// outageEnv is how long Consul is away in TestKeepThroughOutage, instead of shortOutage.
	outageEnv = "INTEGRATION_OUTAGE"
	// shortOutage outlasts the hold deadline, and the last lifetime that ends before it.
	shortOutage = holdTime + 3*time.Second
)

// startKeeping starts instances that ask Consul through fronts. The first one is the owner.
func (s *scene) startKeeping(c config, hosts ...*lab.Host) (procs []*lab.Process, fronts []*lab.Front) {
	s.t.Helper()
	for _, h := range hosts {
		fronts = append(fronts, s.front(h))
	}
	c.consul, c.vip, c.deadMan = s.viaFront().consul, keepLine+"\n"+c.vip, longDeadMan
	return s.startOn(c, hosts...), fronts
}

func withoutLeader(fronts ...*lab.Front) {
	for _, f := range fronts {
		f.Answer(http.StatusInternalServerError, "text/plain", "No cluster leader")
	}
}

// keeps waits until an owner without Consul has passed its hold deadline.
func (s *scene) keeps(p *lab.Process) {
	s.t.Helper()
	s.awaitWithin(holdTime+soon, inState(p, "keeping"))
}

// keptThrough requires that an owner has its lock again after an outage, and that its address never left the kernel.
func (t *tenure) keptThrough() {
	t.t.Helper()
	t.awaitWithin(leftToKeeper+soon, inState(t.owner, "active"))
	t.await(t.ownedBy(t.owner.Host))
	t.holds(t.notRemoved())
	t.Equal(t.owners, lab.HostsOf(t.observer.Owned(t.vip)), "owners seen by the observer")
	t.noLongGap()
}

// TestKeepThroughOutage takes the real Consul away in several ways, and brings it back.
func TestKeepThroughOutage(t *testing.T) {
	servers := func(s *scene) (hosts []*lab.Host) {
		for _, a := range s.Cluster.Servers {
			hosts = append(hosts, a.Host)
		}
		return hosts
	}
	for name, test := range map[string]struct {
		world lab.World
		ttl   time.Duration
		away  func(s *scene) []*lab.Host
	}{
		"all servers":                      {lab.Clients, sessionTTL, servers},
		"the quorum":                       {lab.ServersOnHosts, sessionTTL, func(s *scene) []*lab.Host { return s.Servers[1:] }},
		"every agent, within the deadline": {lab.Clients, time.Minute, func(s *scene) []*lab.Host { return s.Servers }},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSceneIn(t, sharedLabOf(t, test.world))
			procs := s.startAll(config{vip: keepLine, sessionTTL: test.ttl, deadMan: longDeadMan})
			tenure := s.tenure(procs[0])
			session, ends := s.session(), time.Now().Add(durationOf(t, outageEnv, shortOutage))
			revive := s.killConsul(test.away(s)...)
			if test.ttl == sessionTTL {
				s.keeps(procs[0])
			} else { // the servers end the session, and the owner learns of that only after the outage
				s.awaitWithin(2*soon, s.sessionGone(session))
			}
			s.pass(time.Until(ends))
			revive()
			s.await(mentions(procs[0], "keeping the address"))
			tenure.keptThrough()
			s.running(procs...)
		})
	}
}

// TestKeepAfterTwoHostsDie ends two of three hosts that are also the servers. The gateway is the survivor's witness.
func TestKeepAfterTwoHostsDie(t *testing.T) {
	s := newScene(t)
	h1 := s.Servers[0]
	route := func(operation string) {
		_, err := h1.Run(context.Background(), lab.Command{Args: []string{"ip", "route", operation, "default", "via", s.Observer.Addr.String()}})
		s.NoError(err)
	}
	route("add")
	t.Cleanup(func() { route("del") })
	p := s.startAll(config{vip: keepLine, deadMan: longDeadMan})[0]
	tenure := s.tenure(p)
	revive := s.killConsul(s.Servers[1:]...)
	for _, h := range s.Servers[1:] {
		s.NoError(h.Unplug("eth0"))
		s.NoError(s.instanceOn(h).Kill())
	}
	plug := func() {
		for _, h := range s.Servers[1:] {
			s.NoError(h.Plug("eth0"))
		}
	}
	t.Cleanup(plug)
	s.keeps(p)
	s.pass(5 * time.Second)
	plug()
	revive()
	tenure.keptThrough()
}

// TestKeeperGivesWay cuts only the owner off from Consul. A member gets the lock, and then the address as in a handover.
func TestKeeperGivesWay(t *testing.T) {
	t.Parallel()
	for _, f := range families {
		for _, when := range []string{"before its deadline", "as a keeper"} {
			t.Run(f.name+" "+when, func(t *testing.T) {
				t.Parallel()
				s := newSceneOfFamily(t, sharedLab(t), f)
				procs, fronts := s.startKeeping(config{sessionTTL: sessionTTL}, s.Servers[:2]...)
				withoutLeader(fronts[0])
				if when == "as a keeper" {
					withoutLeader(fronts[1])
					s.keeps(procs[0])
					fronts[1].PassOn()
				}
				s.awaitWithin(leftToKeeper+2*soon, s.ownedBy(procs[1].Host))
				s.await(tells(procs[0], "released the address", "a member that has the lock is ready"))
				s.seen(procs[0].Host, procs[1].Host)
				s.noLongGap()
				fronts[0].PassOn()
				s.awaitWithin(2*soon, s.memberOn(procs[0].Host))
				s.running(procs...)
			})
		}
	}
}

// TestKeeperEnds has events during an outage after which the address must leave the kernel.
func TestKeeperEnds(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		event  func(s *scene, p *lab.Process, fit string)
		reason string // in the log; empty if the kernel removes the address
	}{
		"a claim":         {func(s *scene, _ *lab.Process, _ string) { s.claim(lab.ARPRequest, strangerMAC) }, "address conflict"},
		"a failing check": {func(s *scene, _ *lab.Process, fit string) { s.NoError(os.Remove(fit)) }, "check fit"},
		"SIGTERM":         {func(s *scene, p *lab.Process, _ string) { s.stop(p) }, "stopped by signal"},
		"killed":          {func(s *scene, p *lab.Process, _ string) { s.NoError(p.Kill()) }, ""},
		"frozen":          {func(s *scene, p *lab.Process, _ string) { s.freeze(p) }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newScene(t)
			h, fit := s.Servers[0], filepath.Join(t.TempDir(), "fit")
			s.NoError(os.WriteFile(fit, nil, 0o644))
			front, c := s.front(h), s.viaFront()
			c.deadMan, c.vip = longDeadMan, keepLine+"\nrequire = [\"fit\"]\nwhen_none_fit = \"release\""
			check := fmt.Sprintf("check \"fit\" {\ncommand = [\"test\", \"-e\", %q]\ninterval = \"2s\"\ntimeout = \"1900ms\"\nrise = 1\nfall = 2\n}\n", fit)
			p := s.startFrom(h, s.configure(h, s.hcl(c)+check))
			s.await(s.ownedBy(h))
			withoutLeader(front)
			s.keeps(p)
			test.event(s, p, fit)
			if test.reason != "" {
				s.await(tells(p, "released the address", test.reason))
				s.holds(s.notOn(h))
			}
			s.awaitWithin(longDeadMan+slack, s.notOn(h))
		})
	}
}

// TestKeeperLosesTheSegment takes a keeper's carrier or its witnesses away.
func TestKeeperLosesTheSegment(t *testing.T) {
	for reason, cut := range map[string]func(s *scene, h *lab.Host){
		"the link is down": func(s *scene, h *lab.Host) {
			s.NoError(h.Unplug("eth0"))
			s.t.Cleanup(func() { s.NoError(h.Plug("eth0")) })
		},
		"hears neither the gateway nor another member": func(s *scene, h *lab.Host) { s.separate(h, s.Gateway) },
	} {
		t.Run(reason, func(t *testing.T) {
			s := newClientsScene(t)
			procs, fronts := s.startKeeping(config{}, s.Servers[0])
			p := procs[0]
			withoutLeader(fronts...)
			s.keeps(p)
			cut(s, p.Host)
			s.await(tells(p, "released the address", reason))
			s.holds(s.notOn(p.Host))
			s.running(p)
		})
	}
}

// separate drops all frames between two hosts, until heal or the end of the test.
func (s *scene) separate(a, b *lab.Host) (heal func()) {
	s.t.Helper()
	const drop = "type filter hook ingress device \"eth0\" priority 0; ether saddr %s drop"
	there, back := s.filterFrames(a, fmt.Sprintf(drop, b.MAC)), s.filterFrames(b, fmt.Sprintf(drop, a.MAC))
	return func() { there(); back() }
}

// TestKeepersMeet heals a split during an outage, with a keeper on each side.
func TestKeepersMeet(t *testing.T) {
	for _, f := range families {
		t.Run(f.name, func(t *testing.T) {
			s := newSceneOfFamily(t, sharedLabOf(t, lab.Clients), f)
			procs, fronts := s.startKeeping(config{env: []string{"CONSUL_VIP_HTTP_ADDRESS=" + s.httpAddress()}}, s.Servers[:2]...)
			s.await(s.metricIs(procs[0].Host, "members", 2)) // a keeper yields to a rival that it does not know
			s.excused = func(lab.Double) bool { return true }
			withoutLeader(fronts[0])
			s.freeze(procs[1]) // or it may get the lock while frames still pass
			heal := s.separate(procs[0].Host, procs[1].Host)
			s.signal(procs[1], syscall.SIGCONT)
			s.awaitWithin(leftToKeeper+soon, inState(procs[1], "active"))
			withoutLeader(fronts[1])
			s.keeps(procs[0])
			s.keeps(procs[1])

			heal()
			healed := time.Now()
			s.await(s.allOn(procs[0].Host, s.vip)) // which has the smaller MAC
			s.await(logs(procs[1], "released the address", 1))
			s.Less(ran(healed, logged(procs[1], "released the address")[0].Time()), 3*time.Second, "time with two owners")
			s.await(condition{"the client to reach the keeper that remains", func() error { return s.client.CheckAnsweredBy(procs[0].Host) }})
			s.holds(inState(procs[0], "keeping"))
			s.running(procs...)
		})
	}
}

// TestKeepBesideRelease has a process with addresses of both modes, and reads how it shows its state.
func TestKeepBesideRelease(t *testing.T) {
	t.Parallel()
	s := newSceneOf(t, everyAddress, ipv4.addr(int(addresses.Add(1))), ipv4.addr(int(addresses.Add(1))))
	h, events := s.Servers[0], filepath.Join(t.TempDir(), "events")
	front := s.front(h)
	hook := fmt.Sprintf("hook \"note\" {\non = [\"acquired\", \"released\", \"lost\"]\n"+
		"command = [\"sh\", \"-c\", \"echo $CONSUL_VIP_HOOK_ADDRESS $CONSUL_VIP_HOOK_EVENT >> %s\"]\n}\n", events)
	p := s.startFrom(h, s.configure(h, fmt.Sprintf("socket = %q\n", s.socketOf(h))+s.listening()+s.head(s.viaFront())+
		block(s.vips[0], keepLine, `dead_man = "8s"`)+block(s.vips[1], `dead_man = "8s"`)+hook))
	s.settled()
	withoutLeader(front)
	s.awaitWithin(holdTime+soon, s.onlyOn(h, s.vip))
	s.await(s.metricIs(h, fmt.Sprintf("keeping{vip=%q}", s.vip), 1))
	s.Equal("keeping", s.local(h).Addresses[0].State)
	s.Contains(s.succeed(h, "status", "-local", "-socket="+s.socketOf(h)), "keeping")
	_, page := s.ask(h, "/")
	s.Contains(page, "keeping")

	front.PassOn()
	s.awaitWithin(leftToKeeper+soon, inState(p, "active"))
	s.await(condition{"hooks for the address that went, and none for the one that stayed", func() error {
		text, err := os.ReadFile(events)
		if kept, released := strings.Count(string(text), s.vips[0].String()+" "), strings.Count(string(text), s.vips[1].String()+" "); kept != 1 || released != 3 {
			return fmt.Errorf("%q, %v", text, err)
		}
		return nil
	}})
}

// TestKeepWhileConsulIsWell ends the owner as in the default mode.
func TestKeepWhileConsulIsWell(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	p := s.startAll(config{vip: keepLine})[0]
	s.awaitWithin(2*soon, noRecentOutage(p))
	s.destroySession()
	s.exits(p, 4, soon)
	s.seen(p.Host, s.takenOver(p.Host))
}

// noRecentOutage is met when no request of a process has failed lately. On a busy machine, one may time out.
func noRecentOutage(p *lab.Process) condition {
	return condition{p.Host.Name + " to have no recent outage", func() error {
		for _, e := range p.Entries() {
			about := strings.HasSuffix(e.Message(), "failed, trying again") || strings.HasSuffix(e.Message(), "works again")
			if about && time.Since(e.Time()) < leftToKeeper {
				return fmt.Errorf("the line %q", e.Message())
			}
		}
		return nil
	}}
}

// TestKeeperBesideARelease has an instance of 0.2.0 get the lock of a kept address. It cannot ask for it, and does not bind it.
func TestKeeperBesideARelease(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	procs, fronts := s.startKeeping(config{}, s.Servers[0])
	h1, h2 := s.Servers[0], s.Servers[1]
	old := s.startAs(h2, lab.Command{Args: []string{releasedBinary(t, "6525974"), "agent", "-config=" + s.configure(h2, s.hcl(config{}))}})
	s.await(s.memberOn(h2))
	s.Contains(s.found(s.doctor(h1), "outage", "warning").Found, h2.Name)

	withoutLeader(fronts...)
	s.awaitWithin(sessionTTL+2*soon, mentions(old, "address contested"))
	s.keeps(procs[0])
	s.seen(h1)
	s.signal(procs[0], syscall.SIGTERM)
	s.awaitWithin(backOff+soon, s.ownedBy(h2))
}
