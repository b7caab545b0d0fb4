package operator

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// dropRules keep the unicast probes for an IPv4 address from the owner, and the broadcast ones for an IPv6 address.
const dropRules = `table netdev probes {
	chain in {
		type filter hook ingress device eth0 priority 0
		arp saddr ip 0.0.0.0 arp daddr ip %s ether daddr != ff:ff:ff:ff:ff:ff drop
		ip6 saddr :: icmpv6 type nd-neighbor-solicit @th,64,128 0x%x drop
	}
}
`

// lossRules lose a third of the probes and pings for an IPv4 address.
const lossRules = `table netdev probes {
	chain in {
		type filter hook ingress device eth0 priority 0
		arp saddr ip 0.0.0.0 arp daddr ip %s numgen random mod 3 == 0 drop
		ip daddr %[1]s numgen random mod 3 == 0 drop
	}
}
`

// TestNetworkChecksItself has a standby and doctor find out whether probes reach the owner.
func TestNetworkChecksItself(t *testing.T) {
	t.Parallel()
	const (
		drops = "the network drops probes"
		// filterChecks is how long the agent needs for both families, with a second for each probe.
		filterChecks = 30 * time.Second
	)
	s := scene.NewDual(t, scene.OwnLab(t, lab.ServersOnHosts.Cluster())) // h3 must hear no announcement of other tests
	h1, h2, h3 := s.Servers[0], s.Servers[1], s.Servers[2]
	s.StartOn(scene.Config{}, h1)
	healthy := s.StartStandby(h2, scene.Config{})
	s.CLI.Found(s.CLI.Doctor(h2), "probes", "ok")
	s.AwaitWithin(filterChecks, scene.Logs(healthy, "an owner answers probes", len(s.VIPs)))
	s.Zero(scene.Mentioned(healthy, drops))

	s.Stop(healthy) // it must not take over behind the filters
	const unfiltered = "delete table netdev probes\n"
	s.NoError(h1.Filter(t.Context(), fmt.Sprintf(lossRules, s.VIPs[0])))
	t.Cleanup(func() { s.NoError(h1.Filter(context.Background(), unfiltered)) })
	for _, f := range s.CLI.Doctor(h2) {
		s.False(f.Check == "probes" && f.Cost != "", "on a lossy link: %v", f)
	}

	s.NoError(h1.Filter(t.Context(), unfiltered+fmt.Sprintf(dropRules, s.VIPs[0], s.VIPs[1].AsSlice())))
	// ARP suppression also withholds the announcements, which tells it from a source filter.
	s.Faults.Withhold(h3, fmt.Sprintf("ip6 saddr %s ip6 daddr ff02::1 drop", s.VIPs[1]))
	warned := s.StartWith(fmt.Sprintf("socket = %q\n", s.CLI.SocketOf(h3))+s.HTTP.Listening()+s.HCL(scene.Config{}), h3)[0]
	unicast := fmt.Sprintf("h1 answers pings for %s on eth0, but no unicast probe", s.VIPs[0])
	broadcast := fmt.Sprintf("h1 answers pings for %s on eth0, but no broadcast probe", s.VIPs[1])
	all := s.CLI.Doctor(h3)
	s.Equal(unicast, s.CLI.Found(all, "probes", "problem").Found)
	s.Equal(broadcast, s.CLI.Found(scene.WithStatus(all, "warning"), "probes", "warning").Found)

	s.AwaitWithin(2*filterChecks, s.HTTP.MetricIs(h3, `dropped_probes{kind="broadcast"}`, 1))
	s.Await(s.HTTP.MetricIs(h3, `dropped_probes{kind="unicast"}`, 1))
	s.Await(s.CLI.StatusSays(h2, unicast, broadcast))
	s.Contains(s.CLI.Succeed(h3, "status", "-local", "-socket="+s.CLI.SocketOf(h3)), unicast)
	s.Equal(len(s.VIPs), scene.Mentioned(warned, drops), "one warning for each family")
}
