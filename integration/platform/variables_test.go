package platform

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// byVariables is a command of the binary as a container runs it: in a root directory that
// holds nothing else, with its configuration in the environment.
func byVariables(s *scene.Scene, root string, args ...string) lab.Command {
	return lab.Command{
		Args: append([]string{"chroot", root, "/consul-vip"}, args...),
		Env: []string{
			fmt.Sprintf("CONSUL_VIP_VIPS=%s, %s", s.VIPs[0], s.VIPs[1]),
			"CONSUL_VIP_CONSUL_PREFIX=" + s.Name, "CONSUL_VIP_CONSUL_SERVICE=" + s.Name,
		},
	}
}

// emptyRoot returns a directory with the binary and nothing else.
func emptyRoot(s *scene.Scene) string {
	s.T.Helper()
	root := s.T.TempDir()
	binary, err := os.ReadFile(s.ConsulVIP)
	s.NoError(err)
	s.NoError(os.WriteFile(filepath.Join(root, "consul-vip"), binary, 0o755))
	return root
}

// TestVariables starts an agent without any file. It serves an address of each family, hands
// them over to another such agent, and the commands find them by the same variables.
func TestVariables(t *testing.T) {
	s := scene.NewOf(t, scene.EveryAddress, scene.IPv4.Next(), scene.IPv6.Next())
	client6, err := s.Client.NewClient(s.VIPs[1])
	s.NoError(err)
	t.Cleanup(func() { t.Log("client:", client6.Stop()) })
	served := func(h *lab.Host) scene.Condition {
		return scene.Expect(h.Name+" to answer both clients", func() error {
			return errors.Join(s.Pinger.CheckAnsweredBy(h), client6.CheckAnsweredBy(h), s.Addresses.AllOn(h, s.VIPs...).Seen())
		})
	}
	root := emptyRoot(s)
	h1, h2 := s.Servers[0], s.Servers[1]
	first := s.StartAs(h1, byVariables(s, root, "agent"))
	s.Await(served(h1))
	s.Settled()

	s.Signal(first, syscall.SIGHUP)
	s.Await(scene.Outputs(first, "configuration reloaded"))
	var out []byte
	s.Retry("status", func() (err error) {
		out, err = h1.Run(t.Context(), byVariables(s, root, "status"))
		return err
	})
	for _, vip := range s.VIPs {
		s.Regexp(`(?m)^`+vip.String()+` +held +`+h1.Name+` `, string(out))
	}
	out, err = h1.Run(t.Context(), byVariables(s, root, "probe"))
	s.NoError(err)
	for _, vip := range s.VIPs {
		s.Regexp(`(?m)^`+vip.String()+` +ok +held +`+h1.Name+` `, string(out))
	}

	s.StartAs(h2, byVariables(s, root, "agent"))
	s.Await(s.Store.MemberOn(h2))
	s.Stop(first)
	s.Await(served(h2))
}

// TestMisspeltVariable has the agent refuse a variable that would have no effect.
func TestMisspeltVariable(t *testing.T) {
	s := scene.NewOf(t, scene.EveryAddress, scene.IPv4.Next(), scene.IPv6.Next())
	for _, subcommand := range []string{"agent", "validate"} {
		c := byVariables(s, emptyRoot(s), subcommand)
		c.Env = append(c.Env, "CONSUL_VIP_VIP_PRIORTY=10")
		out, err := s.Servers[0].Run(t.Context(), c)
		var exit *exec.ExitError
		s.ErrorAs(err, &exit, "%s", out)
		s.Equal(3, exit.ExitCode())
		s.ErrorContains(err, "CONSUL_VIP_VIP_PRIORTY: ")
		s.ErrorContains(err, "Did you mean CONSUL_VIP_VIP_PRIORITY?")
	}
	s.Await(s.Addresses.Unbound())
}
