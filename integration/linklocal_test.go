package integration

import (
	"fmt"
	"net/netip"
	"os"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/internal/testkit/releases"
)

// TestLinkLocalGateway has two routers share fe80::1 in a group, and a client reach another network through
// it. Each router also has fe80::1 as its own address on another interface. The third host runs the last
// release, which knows no link-local addresses.
func TestLinkLocalGateway(t *testing.T) {
	t.Parallel()
	old := releasedBinary(t, releases.Last().Commit)
	gateway, grouped, shared, remote := netip.MustParseAddr("fe80::1"), ipv6.addr(1), ipv6.addr(2), netip.MustParseAddr("fd99::1")
	s := newSceneWith(t, ownLab(t, lab.Clients.Cluster()), everyAddress, gateway, grouped, shared)
	h1, h2, h3 := s.Servers[0], s.Servers[1], s.Servers[2]
	s.shell(s.Client, fmt.Sprintf("ip -6 route add %s via fe80::1 dev eth0", remote))
	s.client.Stop()
	var err error
	s.client, err = s.Client.NewClient(remote)
	s.NoError(err)

	lifetime := fmt.Sprintf("dead_man = %q", deadMan)
	common := s.head(config{}) + block(shared, lifetime)
	router := common + "group \"gateway\" {\nvip \"fe80::1/64\" {\ninterface = \"eth0\"\n" + lifetime + "\n}\n" + block(grouped, lifetime) + "}\n"
	start := func(h *lab.Host) *lab.Process {
		p := s.startFrom(h, s.configure(h, router))
		s.await(s.memberWith(h, gateway, 100))
		return p
	}
	routes := func(h *lab.Host) {
		t.Helper()
		s.awaitWithin(2*soon, s.ownedBy(h))
		s.await(s.allOn(h, gateway, grouped))
	}
	for _, h := range []*lab.Host{h1, h2} {
		s.NoError(h.SetSysctl("net/ipv6/conf/all/forwarding", "1"))
		s.shell(h, fmt.Sprintf("ip address add %s dev lo; ip link add up name eth9 type veth; ip address add fe80::1/64 dev eth9 nodad", remote))
	}

	first := start(h1)
	routes(h1)
	second := start(h2)
	third := s.startAs(h3, lab.Command{Args: []string{old, "agent", "-config=" + s.configure(h3, common)}})
	s.await(s.memberWith(h3, shared, 100))
	s.Equal(h1.Name, s.status(h2).text("node"))
	s.Contains(s.succeed(h2, "probe"), gateway.String())
	s.found(s.doctor(h2), "interfaces", "ok")
	out, err := h3.Run(t.Context(), lab.Command{Args: []string{old, "status", "-prefix=" + s.name}})
	s.NoError(err)
	s.Regexp(`fe80::1 +held +h1`, string(out))

	s.stop(first)
	routes(h2)
	start(h1)
	s.NoError(second.Kill())
	routes(h1)
	start(h2)
	s.succeed(h3, "move", "fe80::1%eth0", "-to="+h2.Name, "-pin=false")
	routes(h2)
	s.pass(calm) // the standby hears the owner's host
	s.dies(h2)
	s.awaitWithin(2*soon, condition{"h1 to route for the dead host", func() error { return s.client.CheckAnsweredBy(h1) }})
	s.await(s.noted(h1, noteOf(h2), true))
	s.shell(h2, "ip address flush dev eth0 to fe80::1") // before the end of the test revives the host

	s.seen(h1, h2, h1, h2, h1)
	s.running(third)
	s.shell(h1, "ip address show dev eth9 | grep -q fe80::1/64")
}

// TestChecksWithoutPrograms imports a file that tracks an interface and a process, and runs it without PATH. The
// host has only a /128, and finds its interface by a route.
func TestChecksWithoutPrograms(t *testing.T) {
	t.Parallel()
	s := newSceneOfFamily(t, ownLab(t, lab.Clients.Cluster()), ipv6)
	h, process := s.Servers[0], fmt.Sprint("lb-", os.Getpid())
	subnet := netip.PrefixFrom(h.Addr6, 64)
	s.NoError(h.RemoveAddress("eth0", subnet))
	s.NoError(h.AddAddress("eth0", netip.PrefixFrom(h.Addr6, 128)))
	s.shell(h, fmt.Sprintf(`ip route add %s dev eth0; ip link add up name eth9 type veth peer name cable; ln -s "$(command -v sleep)" %s/%s`,
		subnet.Masked(), h.Dir, process))
	file, err := h.WriteFile("keepalived.conf", fmt.Appendf(nil, "vrrp_track_process lb {\nprocess %s\n}\n"+
		"vrrp_instance A {\ntrack_interface { eth9 }\ntrack_process { lb }\nvirtual_ipaddress { %s }\n}\n", process, s.vip))
	s.NoError(err)
	converted, err := h.Run(t.Context(), lab.Command{Args: []string{s.ConsulVIP, "import", file}})
	s.NoError(err)

	agent := s.startFrom(h, s.configure(h, s.head(config{})+string(converted)), "PATH=/nowhere")
	s.await(tells(agent, "a service is not fit", "eth9 has no carrier"))
	s.await(tells(agent, "a service is not fit", "no process "+process))
	s.NoError(h.SetLink("cable", true))
	service := s.launch(h, process, lab.Command{Args: []string{h.Dir + "/" + process, "600"}})
	s.await(s.ownedBy(h))

	s.NoError(h.SetLink("cable", false))
	s.await(s.unbound())
	s.NoError(h.SetLink("cable", true))
	s.await(s.ownedBy(h))
	s.NoError(service.Kill())
	s.await(s.unbound())
}
