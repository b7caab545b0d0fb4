package services

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestRouteComesBack follows the recipe for routes in docs/guides/groups.md. Linux drops the route each time that the
// test removes the interface's addresses, as a network manager would. The host's own address returns only after the hook.
func TestRouteComesBack(t *testing.T) {
	t.Parallel()
	scene.Tries(t, routeComesBack)
}

func routeComesBack(t *testing.T) {
	s := scene.NewIn(t, scene.OwnLab(t, lab.ClusterConfig{ConsulNetwork: true}))
	h := s.Servers[0]
	_, recipe, _ := strings.Cut(scene.ReadFile(t, "../../docs/guides/groups.md"), "## Routes")
	_, recipe, _ = strings.Cut(recipe, "```hcl\n")
	recipe, _, _ = strings.Cut(recipe, "```")

	diary := func(hook string) string { return filepath.Join(h.Dir, s.Name+"."+hook) }
	noting := func(hook, lines string) string {
		return fmt.Sprintf("hook %q {\n%s\ncommand = [\"sh\", \"-c\", \"echo $CONSUL_VIP_HOOK_EVENT >>%s\"]\n}\n", hook, lines, diary(hook))
	}
	wrote := func(hook, events string) scene.Condition {
		return scene.Expect(fmt.Sprintf("the hook %s to have run for %q", hook, events), func() error {
			text, _ := os.ReadFile(diary(hook))
			if got := strings.Join(strings.Fields(string(text)), " "); got != events {
				return fmt.Errorf("%q", got)
			}
			return nil
		})
	}
	routed := scene.Expect("a route from "+s.VIP.String(), func() error {
		route, err := h.Run(t.Context(), lab.Command{Args: []string{"ip", "route", "get", "198.51.100.1"}})
		if err == nil && !strings.Contains(string(route), "src "+s.VIP.String()+" ") {
			err = fmt.Errorf("%q", route)
		}
		return err
	})
	reconfigure := func() {
		t.Helper()
		own := fmt.Sprintf("%s/%d dev eth0", h.Addr, lab.Subnet.Bits())
		s.IP(h, "address del "+own, fmt.Sprintf("address del %s/32 dev eth0", s.VIP))
		s.Await(routed)
		s.IP(h, "address add "+own)
		s.Holds(routed)
	}

	hcl := s.Head(scene.Config{}) +
		scene.GroupBlock("web", "", s.VIP) + strings.ReplaceAll(recipe, "10.77.0.100", s.VIP.String()) +
		noting("others", `on = ["acquired", "pre_release", "released", "lost", "conflict"]`)
	file := s.Configure(h, hcl)
	start := func() *lab.Process { return s.StartFrom(h, file, scene.Restartable) }
	p := start()
	s.Await(routed)
	reconfigure()

	s.Configure(h, hcl+noting("group", "on = [\"acquired\", \"rebound\"]\ngroups = [\"web\"]"))
	s.Signal(p, syscall.SIGHUP)
	s.Await(scene.Logs(p, "configuration reloaded", 1))
	reconfigure()
	s.Await(wrote("group", "rebound"))

	s.Replace(p, syscall.SIGINT, start)
	reconfigure()
	s.Await(wrote("group", "rebound rebound"))
	s.Holds(wrote("others", "acquired"))
}
