package services

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// routeHook is the hook of docs/guides/groups.md for an address.
func routeHook(t *testing.T, vip netip.Addr) string {
	heading := "## Routes"
	if vip.Is6() {
		heading = "### IPv6 routes"
	}
	_, recipe, _ := strings.Cut(scene.ReadFile(t, "../../docs/guides/groups.md"), heading)
	_, recipe, _ = strings.Cut(recipe, "```hcl\n")
	recipe, _, _ = strings.Cut(recipe, "```")
	named := fmt.Sprintf(`hook "route-%x"`, vip.AsSlice())
	return strings.NewReplacer("10.77.0.100", vip.String(), "fd77::100", vip.String(), `hook "route"`, named).Replace(recipe)
}

// routedFrom is met while a host reaches the network of that hook from an address.
func routedFrom(s *scene.Scene, h *lab.Host, vip netip.Addr) scene.Condition {
	partner := "198.51.100.1"
	if vip.Is6() {
		partner = "2001:db8::1"
	}
	return scene.Expect("a route from "+vip.String(), func() error {
		route, err := h.Run(s.T.Context(), lab.Command{Args: []string{"ip", "route", "get", partner}})
		if err == nil && !strings.Contains(string(route), "src "+vip.String()+" ") {
			err = fmt.Errorf("%q", route)
		}
		return err
	})
}

// TestRouteOfTwoAddresses has two addresses that need the same route. After a crash their hooks run again, and find it in place.
func TestRouteOfTwoAddresses(t *testing.T) {
	t.Parallel()
	scene.Tries(t, routeOfTwoAddresses)
}

func routeOfTwoAddresses(t *testing.T) {
	vips := []netip.Addr{scene.IPv4.Next(), scene.IPv4.Next()}
	s := scene.NewWith(t, scene.OwnLab(t, lab.ClusterConfig{ConsulNetwork: true}), 50*time.Millisecond, vips...)
	h := s.Servers[0]
	hcl := s.Head(scene.Config{})
	for _, vip := range vips {
		hcl += scene.Block(vip, "") + routeHook(t, vip)
	}
	file := s.Configure(h, hcl)
	start := func() *lab.Process { return s.StartFrom(h, file, scene.Restartable) }
	p := start()
	s.Await(scene.Logs(p, "a hook has run", 2))
	for _, vip := range vips { // the next process adopts an address only if its record shows a finished takeover
		s.CLI.Succeed(h, "move", vip.String(), "-to="+h.Name)
	}
	p = s.Replace(p, syscall.SIGKILL, start)
	s.Await(scene.Logs(p, "a hook has run", 2))

	for range 2 { // in the second round, the address that leaves is certain to have added its route last
		s.CLI.Succeed(h, "release", "-hold", vips[0].String())
		s.Holds(routedFrom(s, h, vips[1]))
		s.CLI.Succeed(h, "unpin", vips[0].String())
		s.Await(routedFrom(s, h, vips[0]))
	}
}

// TestIPv6RouteGetsItsSourceBack lets an address leave and return. Linux keeps an IPv6 route meanwhile, but without its source.
func TestIPv6RouteGetsItsSourceBack(t *testing.T) {
	t.Parallel()
	s := scene.NewOfFamily(t, scene.OwnLab(t, lab.ClusterConfig{ConsulNetwork: true}), scene.IPv6)
	h := s.Servers[0]
	s.StartWith(s.HCL(scene.Config{})+routeHook(t, s.VIP), h)
	s.Await(routedFrom(s, h, s.VIP))

	s.CLI.Succeed(h, "release", "-hold", s.VIP.String())
	s.Await(s.Addresses.Unbound())
	s.CLI.Succeed(h, "unpin", s.VIP.String())
	s.Await(routedFrom(s, h, s.VIP))
}

// TestRouteComesBack follows the recipe for routes in docs/guides/groups.md. Linux drops the route each time that the
// test removes the interface's addresses, as a network manager would. The host's own address returns only after the hook.
func TestRouteComesBack(t *testing.T) {
	t.Parallel()
	scene.Tries(t, routeComesBack)
}

func routeComesBack(t *testing.T) {
	s := scene.NewIn(t, scene.OwnLab(t, lab.ClusterConfig{ConsulNetwork: true}))
	h := s.Servers[0]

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
	routed := routedFrom(s, h, s.VIP)
	reconfigure := func() {
		t.Helper()
		own := fmt.Sprintf("%s/%d dev eth0", h.Addr, lab.Subnet.Bits())
		s.IP(h, "address del "+own, fmt.Sprintf("address del %s/32 dev eth0", s.VIP))
		s.Await(routed)
		s.IP(h, "address add "+own)
		s.Holds(routed)
	}

	hcl := s.Head(scene.Config{}) +
		scene.GroupBlock("web", "", s.VIP) + routeHook(t, s.VIP) +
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
