package services

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// The scripts of a hook that attaches, and of one that cannot.
const (
	attaches     = "touch $0.done"
	cannotAttach = "exit 7"
)

// shortTurn is how long a host tries to attach an address, if its hook fails at once.
const shortTurn = 15 * time.Second

// withoutTurns is the commit of 0.17.0, whose hosts back off instead of taking turns.
const withoutTurns = "10fe7e03"

// startInTurn starts an agent of some binary on each host, with bind = false and one hook. The hosts are preferred in their order, and
// the first one attaches the address.
func startInTurn(s *scene.Scene, keys string, binaries ...string) {
	s.T.Helper()
	for i, binary := range binaries {
		h := s.Servers[i]
		setAttach(s, h, attaches)
		block := scene.Block(s.VIP, fmt.Sprintf("bind = false\npriority = %d\n%s", 10+i, keys))
		file := s.Configure(h, s.Head(scene.Config{})+block+fmt.Sprintf(`
hook "attach" {
  on      = ["acquired"]
  command = ["sh", %q]
}
`, attachScript(s, h)))
		s.StartAs(h, lab.Command{Args: []string{binary, "agent", "-config=" + file}})
		s.Await(s.Store.MemberOn(h))
		s.Await(attachedAgain(s, s.Servers[0]))
	}
	s.NoError(os.Remove(attachScript(s, s.Servers[0]) + ".done"))
}

// attachedAgain is met once the hook of one of some hosts has succeeded after startInTurn.
func attachedAgain(s *scene.Scene, hosts ...*lab.Host) scene.Condition {
	return scene.Expect(fmt.Sprintf("one of %v to attach the address", scene.Names(hosts)), func() (err error) {
		for _, h := range hosts {
			if _, err = os.Stat(attachScript(s, h) + ".done"); err == nil {
				break
			}
		}
		return err
	})
}

func setAttachOf(s *scene.Scene, script string, hosts ...*lab.Host) {
	s.T.Helper()
	for _, h := range hosts {
		setAttach(s, h, script)
	}
}

// TestProviderFailsBesideABrokenHook has a provider that fails for all hosts during a move, and a third host whose hook never works.
func TestProviderFailsBesideABrokenHook(t *testing.T) {
	t.Parallel()
	for _, outage := range []time.Duration{5 * time.Second, 35 * time.Second, 100 * time.Second} {
		t.Run(outage.String(), func(t *testing.T) {
			if outage > time.Minute {
				scene.NeedsLong(t)
			}
			t.Parallel()
			s := scene.New(t)
			startInTurn(s, "", s.ConsulVIP, s.ConsulVIP, s.ConsulVIP)
			setAttachOf(s, cannotAttach, s.Servers...)
			began := time.Now()
			s.CLI.Fail(s.Servers[0], "move", s.VIP.String(), "-to=h2", "-timeout=2s")
			time.Sleep(outage - time.Since(began))
			setAttachOf(s, attaches, s.Servers[:2]...)
			s.AwaitWithin(shortTurn+scene.Slack, attachedAgain(s, s.Servers[:2]...))
			t.Logf("the address is attached after %s", time.Since(began).Round(100*time.Millisecond))
		})
	}
}

func TestPreferredHostCannotAttach(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	h1, h2 := s.Servers[0], s.Servers[1]
	startInTurn(s, "preempt = true\npreempt_delay = \"2s\"", s.ConsulVIP, s.ConsulVIP)
	setAttach(s, h1, cannotAttach)
	s.CLI.Succeed(h1, "move", s.VIP.String(), "-to=h2")
	s.NoError(os.Remove(attachScript(s, h2) + ".done"))
	s.Await(s.CLI.NoteSays(h1, "failing on h1"))
	began := time.Now()
	s.AwaitWithin(shortTurn+scene.Slack, attachedAgain(s, h2))
	t.Logf("the address is attached after %s", time.Since(began).Round(100*time.Millisecond))
	s.Await(s.CLI.NoteSays(h1, "h1 has a warning: hook attach: exit status 7 (gave up at "))
	s.Pass(3 * scene.Calm) // longer than preempt_delay
	s.Equal("h2", s.CLI.Status(h1).Text("node"))
}

// TestDrainEndsWhileTheHostsTakeTurns has two standbys that cannot attach the address.
func TestDrainEndsWhileTheHostsTakeTurns(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	h1 := s.Servers[0]
	startInTurn(s, "", s.ConsulVIP, s.ConsulVIP, s.ConsulVIP)
	setAttachOf(s, cannotAttach, s.Servers[1:]...)
	began := time.Now()
	s.Contains(s.CLI.Fail(h1, "drain", "-node=h1").Stderr, "hook attach: exit status 7")
	t.Logf("drain fails after %s", time.Since(began).Round(100*time.Millisecond))
	s.Greater(time.Since(began), 2*shortTurn, "the time until drain fails")
}

// TestTurnsInAMixedCluster lets the provider fail until the lock has passed old and new agents. Then only the first host recovers.
func TestTurnsInAMixedCluster(t *testing.T) {
	t.Parallel()
	old := scene.ReleasedBinary(t, withoutTurns)
	for _, ages := range [][]string{{"new", "old", "new"}, {"old", "new", "old"}} {
		t.Run(strings.Join(ages, "-"), func(t *testing.T) {
			t.Parallel()
			s := scene.New(t)
			h1 := s.Servers[0]
			var binaries []string
			for _, age := range ages {
				binaries = append(binaries, map[string]string{"old": old, "new": s.ConsulVIP}[age])
			}
			startInTurn(s, "", binaries...)
			setAttachOf(s, cannotAttach, s.Servers...)
			s.CLI.Fail(h1, "move", s.VIP.String(), "-to=h2", "-timeout=2s")
			s.Await(s.CLI.NoteSays(h1, "failing on h1"))
			s.Await(s.CLI.NoteSays(h1, "failing on h3"))
			setAttach(s, h1, attaches)
			began := time.Now()
			s.AwaitWithin(time.Minute+2*shortTurn, attachedAgain(s, h1)) // an old agent backs off for a minute
			t.Logf("the address is attached after %s", time.Since(began).Round(100*time.Millisecond))
			s.Running(s.Instances...)
		})
	}
}
