package operator

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestDoctor has doctor find what is wrong with a host, and applies the fix that it prints.
func TestDoctor(t *testing.T) {
	t.Parallel()
	w := scene.OwnLab(t, lab.ClusterConfig{Gateway: true})
	t.Run("healthy", func(t *testing.T) { testDoctorHealthy(scene.NewIn(t, w)) })
	t.Run("two interfaces", func(t *testing.T) { testDoctorTwoInterfaces(scene.NewIn(t, w)) })
	t.Run("no gateway", func(t *testing.T) { testDoctorNoGateway(scene.NewIn(t, w)) })
	t.Run("proxy ARP", func(t *testing.T) { testDoctorProxyARP(scene.NewIn(t, w)) })
	t.Run("Nomad", func(t *testing.T) { scene.NeedsNomad(t); testDoctorNomad(scene.NewIn(t, w)) })
	t.Run("bind_addr", func(t *testing.T) { testDoctorBindAddr(scene.NewIn(t, w)) })
}

func testDoctorHealthy(s *scene.Scene) {
	h1, h2, h3 := s.Servers[0], s.Servers[1], s.Servers[2]
	s.Configure(h1, s.HCL(scene.Config{}))
	s.Empty(scene.WithStatus(s.CLI.Doctor(h1), "problem"), "without an agent")
	s.Retry("listing the keys", func() error {
		keys, _, err := s.ConsulServer.API.KV().Keys(s.Name+"/", "", &api.QueryOptions{RequireConsistent: true})
		s.Empty(keys, "written by doctor")
		return err
	})

	owner := s.StartOn(scene.Config{}, h1, h2)[0]
	index := s.Store.Index(s.VIP)
	all := s.CLI.Doctor(h1)
	s.Empty(scene.WithStatus(all, "problem"), "beside the owner")
	s.Equal([]scene.Finding{s.CLI.Found(all, "conflicts", "skipped")}, scene.WithStatus(all, "skipped"), "only a standby probes")
	inferred := s.CLI.Findings(h2, lab.Command{Args: []string{s.ConsulVIP, "doctor", "-json"}, Env: []string{"CONSUL_VIP_CONSUL_PREFIX=" + s.Name}})
	s.Contains(s.CLI.Found(inferred, "interfaces", "ok").Found, s.VIP.String())
	s.Equal(index, s.Store.Index(s.VIP), "the lock")
	s.Running(owner)

	s.Configure(h3, `node_name = "h1"`+"\n"+s.HCL(scene.Config{})+scene.Block(scene.Addr(10, 77, 0, 99))+scene.Block(scene.Addr(10, 9, 0, 1)))
	all = s.CLI.Doctor(h3)
	s.CLI.Found(all, "node-name", "problem")
	s.Contains(s.CLI.Found(all, "reload", "problem").Found, "10.77.0.99")
	s.Contains(s.CLI.Found(all, "interfaces", "problem").Found, "10.9.0.1")
	s.Configure(h3, s.Head(scene.Config{})+scene.Block(h3.Addr))
	s.Contains(s.CLI.Found(s.CLI.Doctor(h3), "addresses", "problem").Found, "is this host's own address")
	s.Configure(h3, s.HCL(scene.Config{})+scene.Block(h1.Addr))
	all = s.CLI.Doctor(h3)
	s.Contains(s.CLI.Found(all, "addresses", "problem").Found, "is the member h1's own address")
	s.CLI.Found(all, "members", "ok")
	s.Configure(h3, s.Head(scene.Config{})+scene.Block(s.Gateway.Addr))
	s.Contains(s.CLI.Found(s.CLI.Doctor(h3), "addresses", "problem").Found, "is the gateway of eth0")
	mistaken := s.StartFrom(h3, s.Configure(h3, s.Head(scene.Config{})+scene.Block(s.Gateway.Addr)))
	s.Await(scene.Outputs(mistaken, "is the gateway of eth0"))
	s.Stop(mistaken)

	foreign := netip.PrefixFrom(scene.Addr(10, 77, 0, 98), 32)
	s.NoError(h3.AddAddress("eth0", foreign))
	s.Configure(h3, s.Head(scene.Config{})+scene.Block(foreign.Addr()))
	s.Contains(s.CLI.Found(s.CLI.Doctor(h3), "interfaces", "problem").Found, "another program has bound")
	s.NoError(h3.RemoveAddress("eth0", foreign))
}

func testDoctorTwoInterfaces(s *scene.Scene) {
	h := s.Servers[0]
	s.IP(h, "link add spare type veth peer name spare-peer", "link set spare-peer up", "link set spare up", "address add 10.77.0.97/16 dev spare")
	defer s.IP(h, "link del spare")
	s.Configure(h, s.HCL(scene.Config{}))
	fix := s.CLI.Found(s.CLI.Doctor(h), "interfaces", "warning").Fix
	s.Equal(`interface = "eth0"`, fix)
	s.Configure(h, s.HCL(scene.Config{VIP: fix}))
	s.CLI.Found(s.CLI.Doctor(h), "interfaces", "ok")
}

// testDoctorNoGateway leads the default route of one member to another card.
func testDoctorNoGateway(s *scene.Scene) {
	h1, h2, h3 := s.Servers[0], s.Servers[1], s.Servers[2]
	s.IP(h1, "link add spare up type veth peer name spare-end", "link set spare-end up", "address add 192.0.2.2/24 dev spare", "route replace default via 192.0.2.1")
	defer s.IP(h1, "link del spare", "route replace default via "+s.Gateway.Addr.String())
	s.StartOn(scene.Config{}, h1, h2, h3)
	for _, h := range s.Servers {
		s.Await(s.Store.MemberOn(h))
	}
	found := s.CLI.Found(s.CLI.Doctor(h1), "gateway", "warning")
	s.Contains(found.Cost, "clients of other subnets")
	s.Contains(found.Fix, "via "+s.Gateway.Addr.String())
	s.CLI.Found(s.CLI.Doctor(h2), "gateway", "ok")
	s.IP(h1, "route add default table 100 via "+s.Gateway.Addr.String())
	defer s.IP(h1, "route flush table 100")
	s.CLI.Found(s.CLI.Doctor(h1), "gateway", "ok")
}

func testDoctorProxyARP(s *scene.Scene) {
	h1, h2 := s.Servers[0], s.Servers[1]
	s.StartOn(scene.Config{}, h1)
	for _, name := range []string{"eth0/forwarding", "eth0/proxy_arp", "all/proxy_arp_pvlan"} {
		s.NoError(h2.SetSysctl("net/ipv4/conf/"+name, "1"))
	}
	s.NoError(h2.SetSysctl("net/ipv4/neigh/eth0/proxy_delay", "0")) // no answer is left in a queue after the fix
	var fixed time.Time
	s.Excused = func(d lab.Double) bool { return d.At.Before(fixed) }
	s.Await(scene.Mentions(s.StartStandby(h2, scene.Config{}), "may answer ARP for addresses that it does not have"))
	s.Await(scene.Expect("the standby to answer too", func() error {
		if len(s.Wire.Doubles()) == 0 {
			return errors.New("one answer to each question")
		}
		return nil
	}))

	s.Shell(h2, s.CLI.Found(s.CLI.Doctor(h2), "proxy-arp", "problem").Fix)
	s.CLI.Found(s.CLI.Doctor(h2), "proxy-arp", "ok")
	fixed = time.Now()
	s.Pass(scene.Calm) // the end of the scene fails at a second answer
}

func testDoctorBindAddr(s *scene.Scene) {
	h := s.Servers[0]
	file := filepath.Join(h.Dir, "consul.json")
	text, err := os.ReadFile(file)
	s.NoError(err)
	var settings map[string]any
	s.NoError(json.Unmarshal(text, &settings))
	delete(settings, "bind_addr")
	text, err = json.Marshal(settings)
	s.NoError(err)
	s.NoError(os.WriteFile(file, text, 0o644))
	consul := s.Cluster.Of(h)
	s.NoError(consul.Stop(s.T.Context()))
	s.NoError(consul.Start())
	s.ConsulReady()

	owner := s.StartOn(scene.Config{}, h)[0]
	s.Await(scene.Mentions(owner, "Consul may not start again"))
	fix := s.CLI.Found(s.CLI.Doctor(h), "consul-bind", "problem").Fix
	s.NoError(consul.Stop(s.T.Context()))
	again := []string{s.Consul, "agent", "-config-file=" + file}
	_, err = h.Run(s.T.Context(), lab.Command{Args: again})
	s.ErrorContains(err, "Multiple private IPv4 addresses found")
	s.Contains(s.CLI.Found(s.CLI.Doctor(h), "consul", "problem").Fix, "bind_addr")

	fixed, err := h.WriteFile("fix.hcl", []byte(fix+"\nleave_on_terminate = true\n"))
	s.NoError(err)
	s.Holds(s.Addresses.AllOn(h, s.VIP))
	p := s.Launch(h, "consul", lab.Command{Args: append(again, "-config-file="+fixed)})
	s.ConsulReady()
	all := s.CLI.Doctor(h)
	s.CLI.Found(all, "consul-bind", "ok")
	s.CLI.Found(all, "consul-leave", "problem")

	s.NoError(p.Kill())
	s.Launch(h, "consul", lab.Command{Args: append(again, "-advertise", h.Addr.String())})
	s.ConsulReady()
	s.Contains(s.CLI.Found(s.CLI.Doctor(h), "consul-bind", "ok").Found, "advertises")
}

// TestDoctorOnBrokenHosts has doctor find failing checks, missing programs, hosts that differ and a file that nobody
// has reloaded.
func TestDoctorOnBrokenHosts(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	h1, h2, h3 := s.Servers[0], s.Servers[1], s.Servers[2]
	const secret = "hunter2"
	up, ran := filepath.Join(t.TempDir(), "up"), filepath.Join(t.TempDir(), "ran")
	blocks := func(h *lab.Host, check, hook, vip string) string {
		return fmt.Sprintf("socket = %q\ncheck \"web\" {\n%s\n}\nhook \"tell\" {\non = [\"acquired\"]\ncommand = [%q, %q]\n}\n",
			s.CLI.SocketOf(h), check, hook, ran) + s.HCL(scene.Config{VIP: vip})
	}
	web := fmt.Sprintf(`command = ["sh", "-c", "test -e %s", %q]`, up, secret)

	s.Configure(h1, blocks(h1, `tcp = "127.0.0.1:1"`, "/no/such/hook", scene.RequireWeb))
	all := s.CLI.Doctor(h1)
	s.Contains(s.CLI.Found(all, "checks", "problem").Found, "connection refused")
	s.Contains(s.CLI.Found(all, "programs", "problem").Found, "/no/such/hook does not exist")
	s.Configure(h1, blocks(h1, web, "touch", scene.RequireWeb))
	s.CLI.Found(s.CLI.Doctor(h1), "checks", "problem")
	s.NoFileExists(ran, "doctor runs no hook")

	s.NoError(os.WriteFile(up, nil, 0o644))
	s.StartWith(blocks(h1, web, "true", scene.RequireWeb), h1)
	s.Await(s.OwnedBy(h1))
	s.StartWith(blocks(h2, web, "true", scene.RequireWeb+"\npriority = 120\ninterface = \"eth0\""), h2)
	all = s.CLI.Doctor(h1)
	for _, check := range []string{"checks", "programs", "reload", "settings"} {
		s.CLI.Found(all, check, "ok")
	}

	s.StartFrom(h3, s.Configure(h3, s.HCL(scene.Config{VIP: "host_check { misses = 0 }"})))
	s.Await(s.Store.MemberOn(h3))
	s.Configure(h1, blocks(h1, web, "true", scene.RequireWeb+"\npriority = 90"))
	all = s.CLI.Doctor(h1)
	s.Contains(s.CLI.Found(all, "reload", "problem").Found, "differ in priority")
	s.Contains(fmt.Sprint(all), "require differs: [] on h3; [web] on h1, h2")
	s.Contains(fmt.Sprint(all), "host_check.misses differs: 0 on h3")
	s.Regexp(`(?m)^h3 .*misses is 0 here.*require is \[\] here`, s.CLI.Succeed(h2, "members"))
	s.Retry("reading the keys", func() error {
		pairs, _, err := s.ConsulServer.API.KV().List(s.Name+"/", nil)
		for _, pair := range pairs {
			s.NotContains(string(pair.Value), secret, pair.Key)
		}
		return err
	})
}

// TestDoctorACL adds the rules that doctor prints to a token, until an agent works with it.
func TestDoctorACL(t *testing.T) {
	t.Parallel()
	s := scene.NewAccess(t, scene.OwnLab(t, lab.ClusterConfig{Token: scene.ManagementToken, Gateway: true}))
	h := s.Servers[0]
	s.Configure(h, s.HCL(scene.Config{}))
	s.Contains(s.CLI.Found(s.CLI.Doctor(h, "-token=00000000-0000-0000-0000-000000000001"), "acl", "problem").Found, "not known")
	anonymous := scene.WithStatus(s.CLI.Doctor(h), "problem")
	s.Len(anonymous, 1)
	s.Contains(anonymous[0].Found, "no token")

	rules := ""
	_, unrelated := s.Grant(`key_prefix "unrelated/" { policy = "read" }`)
	for _, f := range scene.WithStatus(s.CLI.Doctor(h, "-token="+unrelated.SecretID), "problem") {
		s.Equal("acl", f.Check, "%v", f)
		rules += fmt.Sprintln(f.Fix)
	}
	s.Contains(rules, `session "h1" { policy = "write" }`)
	s.Contains(rules, `agent "h1" { policy = "read" }`)
	_, token := s.Grant(rules)
	s.Empty(scene.WithStatus(s.CLI.Doctor(h, "-token="+token.SecretID), "problem"))
	s.Start(h, scene.WithToken(token.SecretID))
	s.Await(s.OwnedBy(h))
}
