package services

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestHiddenServices grants an agent's token the services of its pool, and revokes that again. Consul refuses no request for it.
func TestHiddenServices(t *testing.T) {
	t.Parallel()
	s := scene.NewAccess(t, scene.OwnLab(t, lab.ClusterConfig{Token: scene.ManagementToken}))
	h, services := s.Servers[0], s.Name+"-*"
	blind := scene.HostPolicy(t, h)
	policy, token := s.Grant(blind)
	allow := func(rules string) {
		policy.Rules = rules
		s.Retry("changing the policy", func() error {
			_, _, err := s.ConsulServer.API.ACL().PolicyUpdate(policy, nil)
			return err
		})
	}
	named := func(want bool) scene.Condition {
		return scene.Expect(fmt.Sprintf("the commands to succeed, and to name %s as hidden: %t", services, want), func() error {
			for _, command := range []string{"status", "pools", "members"} {
				r := s.CLI.Run(h, command, "-token="+scene.ManagementToken)
				if got := strings.Contains(r.Stdout, "may not read") && strings.Contains(r.Stdout, services); r.Code != 0 || got != want {
					return fmt.Errorf("%s: %+v", command, r)
				}
			}
			return nil
		})
	}
	s.Services.StartPool(h, scene.WithToken(token.SecretID))
	s.Await(named(true))

	allow(blind + fmt.Sprintf(`service_prefix "%s-" { policy = "read" }`, s.Name))
	s.Await(named(false))

	allow(blind)
	s.Services.Register(h, "shop", api.HealthPassing, scene.AddressTag(s.VIP))
	s.Await(named(true))
}
