package operator

import (
	"errors"
	"fmt"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestDoctorInAnOutage has two hosts with a dual-stack group, whose only witness is the IPv4 gateway. That is enough while
// Consul answers. With an IPv6 gateway too, doctor says that the standby can take over without Consul, and the standby does.
func TestDoctorInAnOutage(t *testing.T) {
	t.Parallel()
	s := scene.NewDual(t, scene.OwnLab(t, lab.ClusterConfig{Gateway: true}))
	h1, h2 := s.Servers[0], s.Servers[1]
	for _, h := range []*lab.Host{h1, h2} {
		s.IP(h, "route del ::/0")
		s.StartWith(fmt.Sprintf("socket = %q\n", s.CLI.SocketOf(h))+s.Head(scene.Config{})+scene.GroupBlock("web", `on_outage = "failover"`, s.VIPs...), h)
		s.Await(s.OwnedBy(h1))
	}
	s.Await(s.Store.AllContend(h2))
	all := s.CLI.Doctor(h2)
	s.Empty(scene.WithStatus(all, "problem"))
	s.Contains(s.CLI.Found(all, "failover", "warning").Found, "cannot take "+s.VIPs[1].String()+" over")
	s.IP(h2, "route add ::/0 via "+s.Gateway.Addr6.String())
	s.CLI.Found(s.CLI.Doctor(h2), "failover", "ok")

	for _, killed := range [][]*lab.Host{{h1, s.Servers[2]}, {h2}} { // first the quorum, and then the local agent
		for _, h := range killed {
			s.NoError(s.Cluster.Of(h).Kill())
		}
		s.AwaitWithin(2*scene.Soon, scene.Expect("the agent to notice the outage", func() error {
			if s.CLI.Local(h2).Consul.Answers {
				return errors.New("an answer from Consul")
			}
			return nil
		}))
		all = s.CLI.Doctor(h2)
		s.Len(scene.WithStatus(all, "problem"), 1)
		s.Contains(s.CLI.Found(all, "consul", "problem").Cost, "serve on and fail over")
	}

	s.RestartClient()
	s.Await(s.ServesAll(h1))
	s.Faults.PowerOff(h1)
	s.Await(s.ServesAll(h2))
}
