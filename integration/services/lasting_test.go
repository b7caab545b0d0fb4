package services

// A fault that has lasted, and then a second event. The simulation's TestLasting has all pairs; these have a real client.

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// inner is the routers' second link.
const inner = "eth1"

// subnetGrace is how long a host may lack its own address before it ranks last.
const subnetGrace = 3 * time.Second

// startRouters starts two hosts with a group on two links, and more lines for its block. The client is on both links.
func startRouters(t *testing.T, lines ...string) (s site, owner, standby *lab.Host) {
	cluster := lab.Clients.Cluster()
	cluster.Hosts = 2
	s = newSite(scene.NewWith(t, scene.OwnLab(t, cluster), scene.EveryAddress, scene.IPv4.Next(), scene.Addr(10, 98, 0, 100)))
	owner, standby = s.Servers[0], s.Servers[1]
	witness := scene.Addr(10, 98, 0, 254) // without one, the standby could not take the second address without Consul
	s.NoError(s.Client.AddAddress("eth0", netip.PrefixFrom(witness, 24)))
	group := scene.Group("router", strings.Join(lines, "\n"),
		scene.Block(s.VIPs[0]), scene.Block(s.VIPs[1], fmt.Sprintf("host_check { witnesses = [%q] }", witness)))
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
// address on the other link, which the client visits, and must neither keep it nor take it back.
func TestGroupMovesToAnOutsider(t *testing.T) {
	for name, tt := range map[string]struct {
		require, pulled string
		visited         int
	}{
		"with a check":                     {scene.RequireWeb, inner, 0},
		"without a check, the inner cable": {"", inner, 0}, // docs/recipes/routers.md
		"without a check, the outer cable": {"", "eth0", 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, owner, standby := startRouters(t, tt.require, `on_outage = "failover"`)
			s.NoError(s.Cluster.Of(standby).Kill())
			s.AwaitWithin(2*scene.Soon, s.HTTP.MetricIs(owner, "members", 1))

			began, stop := time.Now(), s.visitAt(s.VIPs[tt.visited])
			s.Pass(scene.Calm)
			s.NoError(owner.Unplug(tt.pulled))
			s.AwaitWithin(2*scene.Soon, s.Addresses.AllOn(standby, s.VIPs...))
			events := s.Addresses.Monitor(standby)
			s.Pass(18 * time.Second) // a fit holder of the lock would take the address after 15 s
			pages := stop()
			s.noLongGap(began, pages)
			s.Equal([]string{owner.Name, standby.Name}, hostsOf(pages))
			for _, vip := range s.VIPs {
				s.Holds(scene.Removed(events, vip, false))
			}
		})
	}
}

// TestDrainKeepsAGroupWhole drains the owner while the standby lacks one of the group's links.
func TestDrainKeepsAGroupWhole(t *testing.T) {
	t.Parallel()
	s, owner, standby := startRouters(t, scene.RequireWeb)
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
			s.Pass(2 * subnetGrace)
			regain(standby)
			regain(owner)
			s.Pass(subnetGrace + scene.Calm)
			s.Await(served(s.Scene, owner))
			s.Holds(scene.Removed(events, s.VIP, false))

			lose(owner)
			began, stop := time.Now(), s.visit()
			s.Await(served(s.Scene, standby))
			s.Pass(scene.Calm)
			pages := stop()
			s.Equal([]string{standby.Name}, hostsOf(pages))
			s.T.Logf("the first page came after %s", pages[0].at.Sub(began))
			s.noLongGap(began.Add(subnetGrace), pages)
			s.Await(s.CLI.NoteSays(standby, owner.Name+" is not fit: the host is outside the address's subnet"))
		})
	}
}

// otherAddress is keepalived's configuration for another address of the routed block.
const otherAddress = `vrrp_instance OTHER {
  version 3
  interface eth0
  virtual_router_id 62
  advert_int 0.1
  virtual_ipaddress {
    10.97.0.101/24
  }
}
`

// TestStandbyOnceHadTheSubnet has a routed block in which only the owner has a fixed address. On the standby, keepalived lets go of
// another address of that block. The standby can still answer clients, so it must replace a dead service.
func TestStandbyOnceHadTheSubnet(t *testing.T) {
	for name, vip := range map[string]string{"by the subnet": "", "with interface": `interface = "eth0"`} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster := lab.Clients.Cluster()
			cluster.Hosts = 2
			s := newSite(scene.NewWith(t, scene.OwnLab(t, cluster), scene.EveryAddress, scene.Addr(10, 97, 0, 100)))
			owner, standby := s.Servers[0], s.Servers[1]
			s.IP(s.Client, "route add 10.97.0.0/24 dev eth0")
			s.NoError(owner.AddAddress("eth0", netip.MustParsePrefix("10.97.0.2/24")))
			s.startAgent(owner, s.ConsulVIP, vip)
			s.Await(served(s.Scene, owner))
			keepalived := s.Services.Keepalived(standby, otherAddress)
			s.Await(scene.Outputs(keepalived, "Entering MASTER STATE"))
			s.startAgent(standby, s.ConsulVIP, vip)

			s.Signal(keepalived, syscall.SIGTERM)
			s.Await(scene.Ended(keepalived))
			s.Pass(subnetGrace + scene.Calm)

			began, stop := time.Now(), s.visit()
			s.crash(owner)
			s.Await(served(s.Scene, standby))
			s.Pass(scene.Calm)
			s.noLongGap(began, stop())
		})
	}
}
