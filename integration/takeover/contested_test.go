package takeover

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

const (
	// contestTime is how long a foreign machine keeps an address: longer than the TTL of
	// a previous owner, after which the instances know that it is none of them.
	contestTime = scene.SessionTTL + 10*time.Second
	// longestBackoff is how long all instances leave a contested address alone at most.
	longestBackoff = time.Minute
)

// TestContested has a foreign machine take one of nine addresses for good. It costs one
// exit at most, and none with on_conflict = "contend". From then on, nothing but that
// address is affected for as long as it lasts.
func TestContested(t *testing.T) {
	t.Parallel()
	for i, policy := range []struct {
		name  string
		exits bool
		code  int
	}{{"exit", true, 5}, {"quit", true, 0}, {"contend", false, 0}} {
		t.Run(policy.name, func(t *testing.T) {
			t.Parallel()
			s := scene.NewWith(t, scene.SharedLabOf(t, lab.Clients), scene.EveryAddress, scene.Addrs(12, byte(1+10*i), 9)...)
			c := scene.Config{VIP: fmt.Sprintf("on_conflict = %q", policy.name)}
			for _, h := range s.Servers {
				s.Start(h, c)
			}
			s.Settled()
			owner := s.InstanceOn(s.Addresses.Hosts()[s.VIP])
			leaves := contest(s)
			if policy.exits {
				s.Exits(owner, policy.code, scene.Soon)
			}
			if policy.code == 5 {
				s.Start(owner.Host, c) // as a scheduler does
			}
			isolated(s)
			leaves()
			s.AwaitWithin(longestBackoff+scene.Slack, s.Addresses.AllBound())
			s.Settled()
		})
	}
}

// TestContestedMoved has an operator move an address when the foreign machine has left.
// The address also follows by itself, so another host may serve it before the command acts.
func TestContestedMoved(t *testing.T) {
	t.Parallel()
	s := scene.NewWithClients(t)
	procs := s.StartAll(scene.Config{VIP: `on_conflict = "contend"`})
	leaves := contest(s)
	calmly(s, contestTime, procs)
	s.Holds(contestedBy(s, s.Observer))
	leaves()
	began := time.Now()
	s.CLI.Succeed(procs[2].Host, "move", s.VIP.String(), "-pin", "-to="+procs[2].Host.Name)
	s.Await(s.OwnedBy(procs[2].Host))
	t.Logf("served %v after the command began", time.Since(began))
	s.Running(procs...)
	// Every member has held the lock meanwhile, and none has served.
	to := procs[2].Host.Name
	direct, viaAnother := to+` +vacant`, `h\d +vacant .*\n.* h\d +`+to+` +requested`
	want := regexp.MustCompile(` h\d +- +conflict .*\n.* - +(` + direct + `|` + viaAnother + `) .*\n$`)
	s.Await(scene.Expect("the history to show one gap", func() error {
		out := s.CLI.Run(procs[2].Host, "history", s.VIP.String()).Stdout
		if !want.MatchString(out) {
			return fmt.Errorf("%s", out)
		}
		t.Logf("history:\n%s", out)
		return nil
	}))
}

// contest makes a foreign machine have the first address and announce it. The address
// stays there until leave or the end of the test. The machine is the observer's: that
// does not see its own answers.
func contest(s *scene.Scene) (leave func()) {
	s.T.Helper()
	stranger, there := s.Observer, true
	leave = func() {
		if there {
			there = false
			s.NoError(stranger.RemoveAddress("eth0", scene.PrefixOf(s.VIP)))
		}
	}
	s.NoError(stranger.AddAddress("eth0", scene.PrefixOf(s.VIP)))
	s.T.Cleanup(leave)
	s.NoError(stranger.Send("eth0", lab.Gratuitous(lab.ARPRequest, stranger.MAC, s.VIP).Frame()))
	return leave
}

// isolated requires that a contested address affects nothing else for a time: no process
// exits, no other address moves and every instance stays a member for all others.
func isolated(s *scene.Scene) {
	s.T.Helper()
	contested, all := s.VIP, s.VIPs
	s.VIPs = all[1:]
	s.Settled()
	running := s.StillRunning()
	for _, p := range running {
		s.Await(s.Store.MemberOn(p.Host))
	}
	before := s.Store.Indexes()
	calmly(s, contestTime, running)
	s.Holds(contestedBy(s, s.Observer))
	s.Equal(before, s.Store.Indexes(), "the locks of the other addresses were written to")
	s.Holds(s.Addresses.AllBound())
	for _, p := range running {
		s.Holds(s.Store.MemberOn(p.Host))
	}
	s.VIPs = []netip.Addr{contested}
	s.Holds(s.Addresses.Unbound())
	s.VIPs = all
}

// calmly lets time pass in which no process may end.
func calmly(s *scene.Scene, d time.Duration, running []*lab.Process) {
	s.T.Helper()
	for began := time.Now(); time.Since(began) < d; {
		s.Pass(time.Second / 2)
		s.Running(running...)
	}
}

// contestedBy is met when "consul-vip status" says that a foreign machine has the
// address.
func contestedBy(s *scene.Scene, stranger *lab.Host) scene.Condition {
	want := fmt.Sprintf("contested by %s since ", stranger.MAC)
	return scene.Expect(fmt.Sprintf("status to say %q", want), func() error {
		r, err := s.CLI.StatusRow(s.Servers[0])
		if err != nil {
			return err
		}
		if text := fmt.Sprint(r); !strings.Contains(text, want) {
			return errors.New(text)
		}
		return nil
	})
}
