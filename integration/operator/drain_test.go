package operator

import (
	"cmp"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// newDrainScene prepares a scene in which each host has two of six addresses.
func newDrainScene(t *testing.T) *scene.Scene {
	t.Helper()
	s := scene.NewOf(t, 50*time.Millisecond, scene.Addrs(11, 1, 6)...)
	for i, vip := range s.VIPs {
		s.Store.Put(scene.PinKey(vip), s.Servers[i/2].Name)
	}
	s.StartOnEach()
	s.Settled()
	for i, h := range s.Servers {
		s.Await(s.Addresses.OnlyOn(h, s.VIPs[2*i:2*i+2]...))
	}
	for _, vip := range s.VIPs {
		s.Store.Remove(scene.PinKey(vip)) // moves nothing
	}
	s.Await(s.Traffic.AllAnnounced())
	return s
}

// drain drains a host by a key and waits until its addresses are elsewhere.
func drain(s *scene.Scene, h *lab.Host) {
	s.T.Helper()
	s.Store.Put(scene.DrainKey(h.Name), `{"at":"2026-11-22T05:11:37Z"}`)
	s.Await(s.Addresses.AllOnOthers(h))
	s.Settled()
}

// TestDrainKey drains a host by a key. It hands its addresses over, and no other
// address is touched.
func TestDrainKey(t *testing.T) {
	s := newDrainScene(t)
	h1 := s.Servers[0]
	others := s.VIPs[2:]
	before := s.Store.Indexes()
	drain(s, h1)
	s.Pass(scene.Calm)
	now := s.Store.Indexes()
	for i, vip := range others {
		owner := []string{s.Servers[1+i/2].Name}
		s.Equal(before[vip], now[vip], "the lock of %s was written to", vip)
		s.Equal(owner, lab.HostsOf(s.Wire.Owned(vip)), "owners of %s", vip)
		s.Equal(owner, lab.HostsOf(s.Wire.Announced(vip)), "hosts that announced %s", vip)
	}
	s.Running(s.Instances...)
}

// TestDrainOutlivesRestart restarts the instance of a drained host and stops another:
// the drained one still takes nothing.
func TestDrainOutlivesRestart(t *testing.T) {
	s := newDrainScene(t)
	h1, h2 := s.Servers[0], s.Servers[1]
	drain(s, h1)
	s.Stop(s.InstanceOn(h1))
	p := s.Start(h1, scene.Config{})
	s.Await(scene.Logs(p, "not eligible", len(s.VIPs)))
	s.Await(scene.Expect(h1.Name+" to be a member", func() error {
		_, err := s.Store.Priorities(h1)
		return err
	}))
	s.Stop(s.InstanceOn(h2))
	s.Await(s.Addresses.AllOn(s.Servers[2], s.VIPs...))
	s.Pass(scene.Calm)
	s.Holds(s.Addresses.AllOn(s.Servers[2], s.VIPs...))
}

// TestUndrainKey undrains a host. It takes nothing back, but it takes over addresses
// that other hosts release.
func TestUndrainKey(t *testing.T) {
	s := newDrainScene(t)
	h1 := s.Servers[0]
	drain(s, h1)
	before := s.Store.Indexes()
	s.Store.Remove(scene.DrainKey(h1.Name))
	s.Pass(scene.Calm)
	s.Equal(before, s.Store.Indexes(), "the locks were written to")
	for _, h := range s.Servers[1:] {
		s.Stop(s.InstanceOn(h))
	}
	s.Await(s.Addresses.AllOn(h1, s.VIPs...))
}

// TestDrain drains a node by command. It keeps the address that is pinned to it.
func TestDrain(t *testing.T) {
	s := scene.NewOf(t, scene.EveryAddress, scene.Addrs(8, 10, 3)...)
	h1, h2 := s.Servers[0], s.Servers[1]
	s.StartOn(scene.Config{}, h1, h2)
	pinned := s.VIPs[2]
	s.Store.Put(scene.PinKey(pinned), h1.Name)

	r := s.CLI.Fail(h1, "drain") // the node of the agent itself
	for _, vip := range s.VIPs[:2] {
		s.Regexp(fmt.Sprintf(`(?m)^%s: %s -> %s in %s$`, vip, h1.Name, h2.Name, took), r.Stdout)
	}
	s.Contains(r.Stderr, fmt.Sprintf("%s keeps %s (pinned to %s)", h1.Name, pinned, h1.Name))
	s.Await(s.Addresses.OnlyOn(h1, pinned))
	s.CLI.Succeed(h2, "unpin", pinned.String())
	s.Await(s.Addresses.OnlyOn(h1))
	s.Await(s.Addresses.AllBound())
}

// TestUndrain stops the only other instance of a drained node. The addresses have no
// owner until the node is undrained by command.
func TestUndrain(t *testing.T) {
	s := scene.NewOf(t, scene.EveryAddress, scene.Addrs(8, 20, 2)...)
	h1, h2 := s.Servers[0], s.Servers[1]
	procs := s.StartOn(scene.Config{}, h1, h2)
	s.CLI.Succeed(h2, "drain", "-node="+h1.Name)
	s.Await(s.Addresses.AllOn(h2, s.VIPs...))
	s.Stop(procs[1])
	s.Pass(scene.Calm)
	s.Holds(s.Addresses.Unbound())
	row := s.CLI.Status(h2)
	s.Equal("free", row["state"])
	s.Contains(row["note"], "all members are drained")

	for _, want := range []string{h1.Name + " may take addresses again", h1.Name + " was not drained"} {
		s.Contains(s.CLI.Succeed(h2, "undrain", "-node="+h1.Name), want)
	}
	s.Await(s.Addresses.AllOn(h1, s.VIPs...))
	s.Running(procs[0])
}

// TestDrainBeforehand drains a node that has no instance.
func TestDrainBeforehand(t *testing.T) {
	s := scene.New(t)
	p := s.StartOn(scene.Config{}, s.Servers[0])[0]
	ownership := s.Ownership(p)
	out := s.CLI.Succeed(p.Host, "drain", "-node=h9", "-force")
	s.Contains(out, "There is no member h9 now; there are: "+p.Host.Name)
	s.NotNil(s.Store.Get(scene.DrainKey("h9")))
	ownership.Unbroken()
}

// TestDrainOfAnUnknownNode has drain refuse what would let a script reboot the owner. The token has the shipped policy for
// operators, which hides all nodes of the catalog.
func TestDrainOfAnUnknownNode(t *testing.T) {
	t.Parallel()
	s := scene.NewAccess(t, scene.OwnLab(t, lab.ClusterConfig{
		Token: scene.ManagementToken, Settings: func(*lab.Host) string { return `client_addr = "0.0.0.0"` },
	}))
	h1, h2, h3 := s.Servers[0], s.Servers[1], s.Servers[2]
	management := "CONSUL_HTTP_TOKEN=" + scene.ManagementToken
	s.StartFrom(h1, s.Configure(h1, s.HCL(scene.Config{})), management)
	s.Await(s.OwnedBy(h1))
	named := s.StartFrom(h3, s.Configure(h3, "node_name = \"web\"\n"+s.HCL(scene.Config{})), management)
	s.Await(scene.Expect("web to be a member", func() error {
		if pair, err := s.Store.Read(".members/web"); pair == nil {
			return cmp.Or(err, errors.New("it has no key"))
		}
		return nil
	}))
	_, operator := s.Grant(scene.Example(t, "status-policy.hcl") + `
key_prefix "consul-vip/.drain/" { policy = "write" }
agent_prefix "" { policy = "read" }`)
	token := "-token=" + operator.SecretID

	remote := fmt.Sprintf("-http-addr=%s:%d", h2.Addr, lab.ConsulPort)
	for _, mistake := range []string{"-node=h11", "-node=H1", "-node=h1,h2", "-node=h3", "-node=f7476465", "-node=" + h1.Addr.String(), remote} {
		for _, command := range []string{"drain", "undrain"} {
			s.Contains(s.CLI.Fail(h1, command, token, mistake).Stderr, "unknown node", "%s %s", command, mistake)
		}
		s.CLI.Succeed(h1, "drain", token, "-force", mistake)
		s.CLI.Succeed(h1, "undrain", token, mistake)
	}
	s.Holds(s.OwnedBy(h1))

	// No agent runs on h2, so only the catalog knows it.
	for _, command := range []string{"undrain", "drain", "undrain"} {
		s.CLI.Succeed(h1, command, token, "-node=h2")
	}
	s.CLI.Succeed(h2, "drain", token)

	s.Stop(named)
	s.Contains(s.CLI.Fail(h3, "drain", token, "-node=web").Stderr, "-force")
	s.CLI.Succeed(h3, "drain", token, "-node=web", "-force")
}
