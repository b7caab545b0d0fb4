package platform

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestTwoCapabilities runs whole lives of an instance that has been given no
// more than the documentation says it needs.
func TestTwoCapabilities(t *testing.T) {
	const two = "-all,+net_admin,+net_raw"
	for name, given := range map[string][]string{
		"root with a bounding set": {"--bounding-set=" + two},
		"ordinary user": {
			"--reuid=" + scene.Nobody, "--regid=" + scene.Nobody, "--clear-groups", "--no-new-privs",
			"--bounding-set=" + two, "--inh-caps=" + two, "--ambient-caps=" + two,
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := scene.New(t)
			h1 := s.Servers[0]
			if _, err := h1.Run(t.Context(), lab.Command{Args: scene.Setpriv(given, "true")}); err != nil {
				t.Skip("this namespace knows no such user: ", err)
			}
			p := startBy(s, h1, given)
			s.Await(s.OwnedBy(h1))
			status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.PID()))
			s.NoError(err)
			s.Contains(string(status), "CapEff:\t0000000000003000\n", "bits 12 and 13 alone")

			s.Stop(p)
			s.Holds(s.Addresses.NotOn(h1))
			_, r := s.Store.LockOf(s.VIP)
			s.Equal("released", r.State)
		})
	}
}

func TestMissingCapability(t *testing.T) {
	for missing, given := range map[string]string{
		"CAP_NET_ADMIN": "-all,+net_raw",
		"CAP_NET_RAW":   "-all,+net_admin",
	} {
		t.Run(missing, func(t *testing.T) {
			s := scene.New(t)
			h1 := s.Servers[0]
			p := startBy(s, h1, []string{"--bounding-set=" + given})
			s.Exits(p, 1, scene.Soon)
			ends := scene.Logged(p, "consul-vip stopped")
			s.Len(ends, 1)
			s.Contains(ends[0].Get("reason"), "it lacks "+missing)
			s.Holds(s.Addresses.NotOn(h1))
			s.Nil(s.Store.Get(scene.LockKey(s.VIP)), "it must not contend")
		})
	}
}

// startBy starts consul-vip on a host through setpriv with these options, from
// files that everybody may read.
func startBy(s *scene.Scene, h *lab.Host, options []string) *lab.Process {
	s.T.Helper()
	dir, err := os.MkdirTemp("", "consul-vip-test-")
	s.NoError(err)
	s.T.Cleanup(func() { _ = os.RemoveAll(dir) })
	s.NoError(os.Chmod(dir, 0o755))
	binary, file := filepath.Join(dir, "consul-vip"), filepath.Join(dir, "vip.hcl")
	program, err := os.ReadFile(s.ConsulVIP)
	s.NoError(err)
	s.NoError(os.WriteFile(binary, program, 0o755))
	s.NoError(os.WriteFile(file, []byte(s.HCL(scene.Config{})), 0o644))
	return s.StartAs(h, lab.Command{Args: scene.Setpriv(options, binary, "agent", "-config="+file)})
}
