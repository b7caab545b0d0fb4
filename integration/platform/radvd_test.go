package platform

import (
	"errors"
	"net/netip"
	"strings"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestRadvd follows "Router advertisements" in docs/reference/network.md on two routers. A client learns its default route from
// radvd, and keeps it whenever radvd stops.
func TestRadvd(t *testing.T) {
	t.Parallel()
	needsDebian(t)
	s := scene.NewWith(t, scene.OwnLab(t, lab.ClusterConfig{Hosts: 2, ClientAgents: true, ConsulNetwork: true}), scene.EveryAddress, netip.MustParseAddr("fe80::1"))
	r := &recipe{Scene: s, page: openPage(t, "reference/network.md#Link-local addresses")}
	remote := netip.MustParseAddr("fd99::1")
	s.NoError(s.Client.SetSysctl("net/ipv6/conf/eth0/accept_ra", "2"))
	routes := s.Launch(s.Client, "ip monitor", lab.Command{Args: []string{"ip", "-6", "monitor", "route"}})
	block := strings.ReplaceAll(r.page.next(`vip "fe80::1/64"`), "eth1", "eth0")
	for i := range r.page.blocks {
		r.page.blocks[i].text = strings.ReplaceAll(r.page.blocks[i].text, "eth1", "eth0")
	}
	for _, h := range s.Servers {
		t.Cleanup(func() { s.Faults.Forgets(h) }) // after its system has ended
		b := r.bootInstalled(h)
		allowSysctls(b)
		s.NoError(h.AddAddress("lo", scene.PrefixOf(remote)))
		s.IP(h, "route add fd00:1::/64 dev eth0")
		write(b, "/etc/consul-vip/vip.hcl", s.Head(scene.Config{})+block)
		// Debian runs radvd at idle priority, so on a busy machine its start would time out.
		write(b, "/etc/systemd/system/radvd.service.d/priority.conf", "[Service]\nCPUSchedulingPolicy=other\n")
		r.systems = append(r.systems, b)
	}
	const dropIn = "/etc/systemd/system/radvd.service.d/shared.conf"
	r.writes("/etc/sysctl.d/90-ipv6-router.conf")
	r.writes("/etc/radvd.conf")
	r.writes(dropIn)
	r.runs("sysctl -p", r.systems...)
	first, second := r.systems[0], r.systems[1]
	first.Does("systemctl", "start", scene.Unit)

	const route = "default via fe80::1"
	routed := scene.Expect("the client to reach "+remote.String()+" by "+route, func() error {
		out, err := s.Client.Run(t.Context(), lab.Command{Args: []string{"sh", "-c", "ip -6 route show default; ping -c 1 -W 0.2 " + remote.String()}})
		if err == nil && !strings.Contains(string(out), route) {
			err = errors.New(string(out))
		}
		return err
	})
	s.AwaitWithin(2*scene.Soon, routed)
	s.Await(scene.Outputs(routes, route))
	second.Does("systemctl", "start", scene.Unit)
	s.Await(s.Store.MemberOn(second.Host))

	first.Does("systemctl", "restart", "radvd")
	first.Does("systemctl", "stop", "radvd") // before the agent, as may happen in a reboot
	s.Equal("inactive\n", first.Does("systemctl", "show", "--value", "--property=ActiveState", "radvd"))
	first.Does("systemctl", "stop", scene.Unit)
	s.Await(s.Addresses.AllOn(second.Host, s.VIP))
	s.Await(routed)
	s.NotContains(routes.String(), "Deleted "+route)

	// The new owner advertises: a client that starts anew gets the route.
	s.NoError(s.Client.SetLink("eth0", false))
	s.NoError(s.Client.SetLink("eth0", true))
	s.AwaitWithin(2*scene.Soon, routed)

	// Without the drop-in, radvd withdraws the route.
	second.Does("rm", dropIn)
	second.Does("systemctl", "daemon-reload")
	second.Does("systemctl", "stop", "radvd")
	s.Await(scene.Expect("the client to lose the route", func() error {
		out, err := s.Client.Run(t.Context(), lab.Command{Args: []string{"ip", "-6", "route", "show", "default"}})
		if len(out) > 0 {
			err = errors.New(string(out))
		}
		return err
	}))
}
