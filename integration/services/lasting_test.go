package services

// A fault that has lasted, and then a second event. The simulation's TestLasting has all pairs; these have a real client.

import (
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// inner is the routers' second link.
const inner = "eth1"

// startRouters starts two hosts with a group on two links. The client visits the address on the first link.
func startRouters(t *testing.T, onOutage string) (s site, owner, standby *lab.Host) {
	cluster := lab.Clients.Cluster()
	cluster.Hosts = 2
	s = newSite(scene.NewWith(t, scene.OwnLab(t, cluster), scene.EveryAddress, scene.IPv4.Next(), scene.Addr(10, 98, 0, 100)))
	owner, standby = s.Servers[0], s.Servers[1]
	witness := scene.Addr(10, 98, 0, 254) // without one, the standby could not take the second address without Consul
	s.NoError(s.Client.AddAddress("eth0", netip.PrefixFrom(witness, 24)))
	deadMan := fmt.Sprintf("dead_man = %q", scene.DeadMan)
	group := fmt.Sprintf("group \"router\" {\n%s\non_outage = %q\n%s%s}\n", scene.RequireWeb, onOutage,
		scene.Block(s.VIPs[0], deadMan), scene.Block(s.VIPs[1], deadMan, fmt.Sprintf("host_check { witnesses = [%q] }", witness)))
	for i, h := range s.Servers {
		s.NoError(h.SetSysctl("net/ipv4/conf/all/arp_ignore", "1")) // else each link would answer for the other's addresses
		s.NoError(h.AddInterface(inner, net.HardwareAddr{2, 0, 0, 0, 98, byte(1 + i)}))
		s.NoError(h.AddAddress(inner, netip.PrefixFrom(scene.Addr(10, 98, 0, byte(1+i)), 24)))
		s.StartWith(s.Head(scene.Config{})+group+s.HTTP.Listening()+scene.CheckWeb, h)
		s.Await(s.Store.AllContend(h))
		s.Await(fit(s.Scene, h))
		s.Await(s.Addresses.AllOn(owner, s.VIPs...))
	}
	s.Await(s.HTTP.MetricIs(standby, "members", 2))
	s.OwnerHeard()
	return s, owner, standby
}

// TestGroupMovesToAnOutsider pulls one of the owner's cables while the standby has no Consul agent. The owner is still fit for the
// other address, and must not take it back.
func TestGroupMovesToAnOutsider(t *testing.T) {
	t.Parallel()
	s, owner, standby := startRouters(t, "failover")
	s.NoError(s.Cluster.Of(standby).Kill())
	s.AwaitWithin(2*scene.Soon, s.HTTP.MetricIs(owner, "members", 1))

	began, stop := time.Now(), s.visit()
	s.NoError(owner.Unplug(inner))
	s.AwaitWithin(2*scene.Soon, s.Addresses.AllOn(standby, s.VIPs...))
	events := s.Addresses.Monitor(standby)
	s.Pass(18 * time.Second) // a fit holder of the lock would take the address after 15 s
	pages := stop()
	s.noLongGap(began, pages)
	s.Equal([]string{owner.Name, standby.Name}, hostsOf(pages))
	for _, vip := range s.VIPs {
		s.Holds(scene.Removed(events, vip, false))
	}
}

// TestDrainKeepsAGroupWhole drains the owner while the standby lacks one of the group's links.
func TestDrainKeepsAGroupWhole(t *testing.T) {
	t.Parallel()
	s, owner, standby := startRouters(t, "release")
	s.NoError(standby.Unplug(inner))
	s.Await(s.CLI.StatusSays(owner, standby.Name+" cannot take it"))

	began, stop := time.Now(), s.visit()
	refusal := s.CLI.Fail(owner, "drain").Stderr
	s.Contains(refusal, fmt.Sprintf("%s cannot take %s: the link is down", standby.Name, s.VIPs[1]))
	s.Contains(refusal, inner+" on "+standby.Name)
	s.Pass(2 * scene.Calm)
	s.Holds(s.Addresses.AllOn(owner, s.VIPs...))

	s.NoError(standby.Plug(inner))
	s.Await(s.Addresses.AllOn(standby, s.VIPs...))
	s.Pass(scene.Calm)
	pages := stop()
	s.noLongGap(began, pages)
	s.Equal([]string{owner.Name, standby.Name}, hostsOf(pages))
}

// TestOwnerLosesItsOwnAddress ends the hosts' leases, while Consul has a network of its own.
func TestOwnerLosesItsOwnAddress(t *testing.T) {
	const grace = 3 * time.Second
	for _, f := range scene.Families {
		t.Run(f.Name, func(t *testing.T) {
			t.Parallel()
			cluster := lab.Clients.Cluster()
			cluster.Hosts, cluster.Gateway = 2, false // with IPv6, a host could still answer through a gateway
			s := newSite(scene.NewOfFamily(t, scene.OwnLab(t, cluster), f))
			owner, standby := s.Servers[0], s.Servers[1]
			for _, h := range s.Servers {
				s.startAgent(h, s.ConsulVIP, "")
				s.Await(served(s.Scene, owner))
			}
			own := func(h *lab.Host) netip.Prefix {
				if s.VIP.Is6() {
					return netip.PrefixFrom(h.Addr6, lab.Subnet6.Bits())
				}
				return netip.PrefixFrom(h.Addr, lab.Subnet.Bits())
			}
			lose := func(h *lab.Host) { s.NoError(h.RemoveAddress("eth0", own(h))) }
			regain := func(h *lab.Host) { s.NoError(h.AddAddress("eth0", own(h))) }

			events := s.Addresses.Monitor(owner)
			lose(owner)
			lose(standby)
			s.Pass(2 * grace)
			regain(standby)
			regain(owner)
			s.Pass(grace + scene.Calm)
			s.Await(served(s.Scene, owner))
			s.Holds(scene.Removed(events, s.VIP, false))

			lose(owner)
			began, stop := time.Now(), s.visit()
			s.Await(served(s.Scene, standby))
			s.Pass(scene.Calm)
			pages := stop()
			s.Equal([]string{standby.Name}, hostsOf(pages))
			s.T.Logf("the first page came after %s", pages[0].at.Sub(began))
			s.noLongGap(began.Add(grace), pages)
			s.Await(s.CLI.NoteSays(standby, owner.Name+" is not fit: the host is outside the address's subnet"))
		})
	}
}
