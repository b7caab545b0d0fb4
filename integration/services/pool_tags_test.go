package services

import (
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestMisspeltTags has a service whose tags nearly ask for an address.
func TestMisspeltTags(t *testing.T) {
	t.Parallel()
	s := scene.NewIn(t, ownCatalog(t))
	h := s.Servers[0]
	p := s.Services.StartPool(h, scene.Config{})
	var tags []string
	for _, key := range []string{"consul-vip-address=", "consulvip.address=", "consul.vip.address="} {
		tags = append(tags, key+s.VIP.String())
	}
	s.Services.Register(h, "web", api.HealthPassing, append(tags, "consul-vip-managed")...)
	s.Await(s.CLI.StatusSays(h, append(tags, "must begin with exactly consul-vip.address=")...))
	s.Await(scene.Logs(p, "ignoring a tag", len(tags)))
	s.Len(scene.Logged(p, "ignoring a tag"), len(tags))
	s.Holds(s.Addresses.Unbound())
}
