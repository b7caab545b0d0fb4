package takeover

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// TestBesideKeepalived runs agents beside keepalived, for a group of both families. keepalived is stopped in the worst order, so
// that each backup is the master once. Later it returns on a standby.
func TestBesideKeepalived(t *testing.T) {
	for _, mode := range []string{"release", "failover"} {
		scene.RunTries(t, mode, func(t *testing.T) {
			s := scene.NewDual(t, scene.SharedLabOf(t, lab.Clients))
			var daemons, agents []*lab.Process
			for _, h := range s.Servers {
				daemons = append(daemons, startKeepalived(s, h, "1"))
				s.Await(s.ServesAll(s.Servers[0]))
			}
			s.RestartClient()
			env := []string{"WAIT_IF_BOUND=true", "CONSUL_VIP_VIP_ON_CONFLICT=contend"}
			group := scene.GroupBlock("web", fmt.Sprintf("on_outage = %q", mode), s.VIPs...)
			for _, h := range slices.Backward(s.Servers) {
				agents = append(agents, s.StartFrom(h, s.Configure(h, s.Head(scene.Config{})+group), env...))
				s.Await(scene.Mentions(s.InstanceOn(h), "session created"))
			}
			for i, p := range daemons {
				s.Await(s.ServesAll(p.Host))
				s.Await(backsOffFrom(s, p.Host, 3+i))
				awaits(s, p.Host)
				began := time.Now()
				stopKeepalived(s, p)
				within(s, began, s.Addresses.AllBound())
				if len(s.Wire.Doubles()) > 0 {
					s.Excused = func(lab.Double) bool { return true }
					s.Missed("keepalived's backup to take over before an agent", began, time.Now())
				}
			}
			owner := groupOwner(s)
			t.Log("migration:", s.Pinger.Report())
			s.Traffic.GapsBelow(2 * time.Second)

			s.Pass(5 * time.Second) // one of the owner's first announcements could cross keepalived's, and mislead the client
			standby := s.Servers[(slices.Index(s.Servers, owner)+1)%len(s.Servers)]
			began := time.Now()
			s.Excused = func(d lab.Double) bool { return d.At.After(began) }
			forgotten := startKeepalived(s, standby, "0.05")
			s.Await(scene.Outputs(forgotten, "Entering MASTER STATE"))
			within(s, time.Now(), s.ServesAll(standby))
			yielded := time.Now()
			s.Excused = func(d lab.Double) bool { return d.At.After(began) && d.At.Before(yielded.Add(time.Second)) }
			s.Await(backsOffFrom(s, standby, 3))
			awaits(s, standby)
			if d := s.Wire.Doubles(); len(d) > 0 {
				t.Logf("two hosts answered for %v", d[len(d)-1].At.Sub(d[0].At))
			}
			stopKeepalived(s, forgotten)
			within(s, time.Now(), s.Addresses.AllBound())
			s.Running(agents...)
		})
	}
}

// TestDefendAgainstAProgram has an owner with failover apply on_conflict to another program on a standby.
func TestDefendAgainstAProgram(t *testing.T) {
	t.Parallel()
	scene.Tries(t, func(t *testing.T) {
		s := scene.NewWithClients(t)
		agents := s.StartAllOrRetry(scene.Config{VIP: "on_outage = \"failover\"\non_conflict = \"defend\""})
		s.OwnerHeard()
		session, began := s.Store.Session(), time.Now()
		bindsBeside(s, agents[2].Host)
		s.Await(scene.Mentions(agents[0], "address conflict"))
		s.Pass(time.Second)
		if pair, _ := s.Store.LockOf(s.VIP); pair.Session != session || s.Addresses.NotOn(agents[0].Host).Seen() == nil {
			s.Missed("the owner to confirm its lock, and to defend the address", began, time.Now())
		}
	})
}

// TestProgramOnAFormerMember has another program bind the address on a host whose agent has stopped, and cannot report that.
func TestProgramOnAFormerMember(t *testing.T) {
	t.Parallel()
	s := scene.NewWithClients(t)
	former := s.StartAll(scene.Config{VIP: `on_outage = "failover"`})[2]
	s.OwnerHeard()
	s.Stop(former)
	bindsBeside(s, former.Host)
	s.AwaitWithin(2*scene.Soon, scene.Expect("status to name the machine, and no source filter", func() error {
		r := s.CLI.Run(former.Host, "status")
		if !strings.Contains(r.Stderr, "wait for the machine with the MAC "+former.Host.MAC.String()) || strings.Contains(r.Stdout, "port security") {
			return errors.New(r.Stdout + r.Stderr)
		}
		return nil
	}))
}

// bindsBeside binds and announces the address on a host as keepalived does, until the end of the test.
func bindsBeside(s *scene.Scene, h *lab.Host) {
	s.T.Helper()
	s.Excused = func(d lab.Double) bool { return slices.Contains(d.Hosts, h.Name) }
	s.NoError(h.AddAddress("eth0", scene.PrefixOf(s.VIP)))
	s.T.Cleanup(func() { s.NoError(h.RemoveAddress("eth0", scene.PrefixOf(s.VIP))) })
	s.NoError(h.Send("eth0", lab.Gratuitous(lab.ARPRequest, h.MAC, s.VIP).Frame()))
}

// startKeepalived starts keepalived with the scene's addresses, and with so many seconds between adverts. The first host is preferred.
func startKeepalived(s *scene.Scene, h *lab.Host, advert string, options ...string) *lab.Process {
	s.T.Helper()
	const config = `vrrp_instance WEB {
  version 3
  interface eth0
  virtual_router_id 61
  priority %d
  advert_int %s
  %s
  virtual_ipaddress {
    %s
  }
  virtual_ipaddress_excluded {
    %s
  }
}
`
	priority, others := 200-50*slices.Index(s.Servers, h), ""
	for _, vip := range s.VIPs[1:] {
		others += vip.String() + "\n"
	}
	return s.Services.Keepalived(h, fmt.Sprintf(config, priority, advert, strings.Join(options, "\n"), s.VIPs[0], others))
}

// stopKeepalived returns when keepalived has removed its addresses.
func stopKeepalived(s *scene.Scene, p *lab.Process) {
	s.T.Helper()
	s.Signal(p, syscall.SIGTERM)
	s.Await(scene.Expect("keepalived to remove its addresses", func() error {
		out, err := p.Host.Run(s.T.Context(), lab.Command{Args: []string{"ip", "address", "show", "permanent"}}) // an agent's have a lifetime
		for _, vip := range s.VIPs {
			if strings.Contains(string(out), vip.String()+"/") {
				return fmt.Errorf("%s", out)
			}
		}
		return err
	}))
}

// within requires that a condition is met sooner than the back-off or dead_man would allow.
func within(s *scene.Scene, began time.Time, c scene.Condition) {
	s.T.Helper()
	const limit = scene.LongestGap
	s.Await(c)
	s.T.Logf("%s: after %v", c.Expected, time.Since(began).Round(time.Millisecond))
	if time.Since(began) > limit {
		s.Missed(fmt.Sprintf("%s within %v", c.Expected, limit), began, time.Now())
	}
}

// backsOffFrom is met when the members leave all addresses to a host, after at least so many tries.
func backsOffFrom(s *scene.Scene, h *lab.Host, tries int) scene.Condition {
	return backsOffFromMAC(s, h.MAC.String(), tries)
}

func backsOffFromMAC(s *scene.Scene, mac string, tries int) scene.Condition {
	return scene.Expect("a back-off from "+mac, func() error {
		for _, vip := range s.VIPs {
			pair := s.Store.Get(scene.LockKey(vip))
			if pair == nil {
				return fmt.Errorf("no lock of %s", vip)
			}
			r := kv.NewLock(pair).Record
			if r.State != kv.RecordContested || r.Contested.MAC != mac || r.Contested.Tries < tries {
				return fmt.Errorf("%s", pair.Value)
			}
		}
		return nil
	})
}

// awaits requires that status fails, and names keepalived's host.
func awaits(s *scene.Scene, h *lab.Host) {
	s.T.Helper()
	want := "the agents wait for keepalived or another program on " + h.Name + ", and take over when it lets go"
	s.Await(scene.Expect("status to say that "+want, func() error {
		if r := s.CLI.Fail(h, "status"); !strings.Contains(r.Stderr, want) {
			return errors.New(r.Stderr)
		}
		return nil
	}))
}

// groupOwner waits until one host serves all addresses, and returns it.
func groupOwner(s *scene.Scene) (owner *lab.Host) {
	s.T.Helper()
	s.Await(scene.Expect("one host to serve the group", func() error {
		owner = s.Owner()
		return s.ServesAll(owner).Seen()
	}))
	return owner
}
