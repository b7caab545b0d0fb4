package services

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestPoolFollowsMaintenance puts the nodes of a pool into maintenance mode, which Consul hides from a token that may not read
// the node. h1 has the printed policy, h2 the shared one, and h3 a printed one without the rule for its node.
func TestPoolFollowsMaintenance(t *testing.T) {
	t.Parallel()
	cluster := lab.Clients.Cluster()
	cluster.Token, cluster.Gateway = scene.ManagementToken, true
	s := scene.NewAccess(t, scene.OwnLab(t, cluster))
	h1, h2, h3 := s.Servers[0], s.Servers[1], s.Servers[2]
	printed := func(h *lab.Host) string {
		out, err := h.Run(t.Context(), lab.Command{Args: []string{s.ConsulVIP, "policy", "-node=" + h.Name, "-env=CONSUL_VIP_POOL=" + lab.Subnet.String()}})
		s.NoError(err)
		return string(out)
	}
	join := func(h *lab.Host, policy string) (tokenFlag string) {
		_, token := s.Grant(policy)
		s.Services.Register(h, "shop", api.HealthPassing, scene.AddressTag(s.VIP))
		s.Services.StartPool(h, scene.WithToken(token.SecretID))
		s.Await(s.Store.MemberWith(h, s.VIP, 100))
		return "-token=" + token.SecretID
	}
	maint := func(h *lab.Host) { s.ConsulCLI(h, "maint", "-enable", "-token="+scene.ManagementToken) }

	complete := join(h1, printed(h1))
	s.Await(s.OwnedBy(h1))
	join(h2, scene.Example(t, "acl-policy.hcl")+`service_prefix "" { policy = "read" }`)
	maint(h1)
	s.Await(s.OwnedBy(h2))

	rule := fmt.Sprintf(`node %q { policy = "read" }`, h3.Name)
	older := join(h3, strings.Replace(printed(h3), rule, "", 1))
	maint(h2)
	s.Await(s.OwnedBy(h3))
	s.Zero(scene.Mentioned(s.InstanceOn(h3), "ACL"), "log lines about the token")

	s.CLI.Found(s.CLI.Doctor(h1, complete), "acl", "ok")
	s.Equal(rule, s.CLI.Found(s.CLI.Doctor(h3, older), "acl", "warning").Fix)
	s.Configure(h1, s.HCL(scene.Config{}))
	s.Stop(s.InstanceOn(h1))
	_, token := s.Grant(strings.Replace(printed(h1), `node "h1" { policy = "read" }`, "", 1))
	s.CLI.Found(s.CLI.Doctor(h1, "-token="+token.SecretID), "acl", "ok") // without a pool
}
