package operator

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// newPairScene has two hosts with Consul's servers elsewhere, and the default prefix, which the manual's commands need.
func newPairScene(t *testing.T, more ...netip.Addr) *scene.Scene {
	t.Helper()
	l := scene.OwnLab(t, lab.ClusterConfig{Hosts: 2, ClientAgents: true, Gateway: true})
	s := scene.NewWith(t, l, scene.EveryAddress, append([]netip.Addr{scene.IPv4.Next()}, more...)...)
	s.Name = "consul-vip"
	return s
}

// TestForgottenDrain asks doctor before and after the owner's end, and follows its advice.
func TestForgottenDrain(t *testing.T) {
	t.Parallel()
	s := newPairScene(t)
	h1, h2 := s.Servers[0], s.Servers[1]
	s.StartOn(scene.Config{}, h1, h2)
	s.CLI.Succeed(h2, "drain")
	s.Contains(s.CLI.Fail(h1, "undrain", "-node=h2.example.org").Stderr, "did you mean h2?")
	findings := s.CLI.Doctor(h2)
	s.Equal("drained: h2", s.CLI.Found(findings, "drains", "warning").Found)
	s.Empty(scene.WithStatus(findings, "problem"))

	s.Faults.PowerOff(h1)
	s.Await(s.CLI.NoteSays(h2, "all members are drained"))
	problem := s.CLI.Found(s.CLI.Doctor(h2), "owners", "problem")
	s.Contains(problem.Found, "all members that could take it are drained")
	s.NotContains(s.CLI.Succeed(h2, "drain", "-node=h1"), "->", "the record names the dead host, and no takeover is to come")

	s.Shell(h2, problem.Fix)
	s.Await(s.OwnedBy(h2))
	s.NotContains(s.CLI.Succeed(h2, "drain", "-node=h1"), "->", "the dead host is a silent owner")
}

// TestDrainOfAnOwnerWithoutConsul kills the owner's Consul agent. The standby gets the lock, but leaves the address to the owner for
// as long as it is not fit itself.
func TestDrainOfAnOwnerWithoutConsul(t *testing.T) {
	t.Parallel()
	s := newPairScene(t)
	h1, h2 := s.Servers[0], s.Servers[1]
	hcl := s.HCL(scene.Config{VIP: scene.RequireWeb + "\non_outage = \"failover\""}) + scene.CheckWeb
	s.Services.Web(h1, 200)
	s.StartWith(hcl, h1)
	s.Await(s.OwnedBy(h1))
	s.StartWith(hcl, h2)
	s.OwnerHeard()
	s.Faults.KillConsul(h1)
	s.Await(s.CLI.NoteSays(h2, "takeover in progress, h1 may still keep it"))

	r := s.CLI.Fail(h2, "drain", "-node=h1", "-timeout=5s", "-json")
	s.Holds(s.Addresses.AllOn(h1, s.VIP))
	s.Contains(r.Stderr, "it stays drained until")
	s.JSONEq(fmt.Sprintf(`{"node":"h1","drained":true,"moved":[],"kept":[{"reason":"it has not moved yet","addresses":[%q]}]}`, s.VIP), r.Stdout)

	s.CLI.Succeed(h2, "undrain", "-node=h1")
	waiting := s.Launch(h2, "drain", lab.Command{Args: []string{s.ConsulVIP, "drain", "-node=h1", "-timeout=1m"}})
	s.Await(prints(s, h2, `"drained": true`, 1, "members", "-json"))
	s.Services.Web(h2, 200)
	s.Exits(waiting, 0, time.Minute)
	s.Holds(s.Addresses.AllOn(h2, s.VIP))
	s.Regexp(fmt.Sprintf(`^%s: h1 -> h2 in .*\nh1 takes no address until`, s.VIP), waiting.String())
}
