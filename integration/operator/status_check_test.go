package operator

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// checkedScene has an address that requires a check, which fails on a host while a file exists.
type checkedScene struct {
	*scene.Scene
	config scene.Config
}

func (s checkedScene) file(h *lab.Host) string { return filepath.Join(h.Dir, s.Name+".down") }
func (s checkedScene) fail(h *lab.Host)        { s.NoError(os.WriteFile(s.file(h), nil, 0o644)) }
func (s checkedScene) mend(h *lab.Host)        { s.NoError(os.Remove(s.file(h))) }

func (s checkedScene) start(h *lab.Host) *lab.Process {
	c := s.config
	c.VIP += "\nrequire = [\"up\"]"
	check := fmt.Sprintf("check \"up\" {\ncommand = [\"test\", \"!\", \"-e\", %q]\n}\n", s.file(h))
	return s.StartFrom(h, s.Configure(h, s.HCL(c)+check), c.Env...)
}

// statusEnds is met when status ends with this error, or succeeds if that is empty.
func (s checkedScene) statusEnds(want string) scene.Condition {
	return scene.Expect(fmt.Sprintf("status to end with %q", want), func() error {
		if got := s.CLI.Run(s.Servers[2], "status"); !strings.Contains(got.Stderr, want) || (got.Code == 0) != (want == "") {
			return fmt.Errorf("exit code %d: %s%s", got.Code, got.Stdout, got.Stderr)
		}
		return nil
	})
}

// TestStatusFailsOnADeadService keeps the address on a host whose service is dead, for each reason that can do that.
func TestStatusFailsOnADeadService(t *testing.T) {
	t.Parallel()
	s := checkedScene{Scene: scene.New(t)}
	h1, h2 := s.Servers[0], s.Servers[1]
	s.start(h1)
	s.Await(s.OwnedBy(h1))
	s.start(h2)
	s.Await(s.Store.MemberOn(h2))
	staysOnADeadService := func() {
		s.fail(h1)
		s.Await(s.statusEnds(fmt.Sprintf("consul-vip: the owner fails a check: %s (h1)", s.VIP)))
		s.Holds(s.OwnedBy(h1))
		s.mend(h1)
		s.Await(s.statusEnds(""))
	}

	s.CLI.Succeed(h1, "move", s.VIP.String(), "-pin", "-to=h1")
	staysOnADeadService()
	s.CLI.Succeed(h1, "unpin", s.VIP.String())

	s.CLI.Succeed(h2, "drain")
	staysOnADeadService()
	s.CLI.Succeed(h2, "undrain")

	s.fail(h2)
	s.Await(s.CLI.NoteSays(h1, "h2 is not fit"))
	staysOnADeadService()
}

// TestStatusGivesNoFalseAlarm has a check that only one host passes, as a database's primary does, and restarts that host's agent.
func TestStatusGivesNoFalseAlarm(t *testing.T) {
	t.Parallel()
	scene.Tries(t, func(t *testing.T) {
		s := checkedScene{scene.New(t), scene.Config{VIP: `when_none_fit = "release"`, Env: []string{scene.Restartable}}}
		primary, replica := s.Servers[0], s.Servers[1]
		s.fail(replica)
		agent := s.start(primary)
		s.start(replica)
		s.Await(s.OwnedBy(primary))
		s.Await(s.CLI.NoteSays(primary, "h2 cannot take it: check up"))

		for _, signal := range []syscall.Signal{syscall.SIGINT, syscall.SIGKILL} {
			agent = s.Replace(agent, signal, func() *lab.Process { return s.start(primary) })
			for began := time.Now(); time.Since(began) < (config.DefaultRise+1)*config.DefaultCheckInterval; {
				out, err := s.CLI.RunPastStalls(replica, lab.Command{Args: []string{s.ConsulVIP, "status", "-prefix=" + s.Name}})
				s.NoError(err, "after %v: %s", signal, out)
			}
		}
	})
}
