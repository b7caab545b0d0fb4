package services

import (
	"net/netip"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestLeaseEndsBesideAnotherProgramsAddress leaves a dual-stack owner no IPv4 address but another program's /32, by which it
// cannot answer clients.
func TestLeaseEndsBesideAnotherProgramsAddress(t *testing.T) {
	t.Parallel()
	cluster := lab.Clients.Cluster()
	cluster.Hosts = 2
	s := newSite(scene.NewIn(t, scene.OwnLab(t, cluster)))
	owner, standby := s.Servers[0], s.Servers[1]
	for _, h := range s.Servers {
		s.startAgent(h, s.ConsulVIP, `interface = "eth0"`)
		s.Await(served(s.Scene, owner))
	}
	s.NoError(owner.AddAddress("eth0", netip.MustParsePrefix("192.0.2.7/32")))
	s.NoError(owner.RemoveAddress("eth0", netip.PrefixFrom(owner.Addr, lab.Subnet.Bits())))
	s.Await(served(s.Scene, standby))
	s.Await(s.CLI.NoteSays(standby, owner.Name+" is not fit: the host is outside the address's subnet"))
}
