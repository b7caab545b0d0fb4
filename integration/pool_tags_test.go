package integration

import (
	"testing"

	"github.com/hashicorp/consul/api"
)

// TestMisspeltTags has a service whose tags nearly ask for an address.
func TestMisspeltTags(t *testing.T) {
	t.Parallel()
	s := newSceneIn(t, ownCatalog(t))
	h := s.Servers[0]
	p := s.startPool(h, config{})
	var tags []string
	for _, key := range []string{"consul-vip-address=", "consulvip.address=", "consul.vip.address="} {
		tags = append(tags, key+s.vip.String())
	}
	s.register(h, "web", api.HealthPassing, append(tags, "consul-vip-managed")...)
	s.await(s.statusSays(h, append(tags, "must begin with exactly consul-vip.address=")...))
	s.await(logs(p, "ignoring a tag", len(tags)))
	s.Len(logged(p, "ignoring a tag"), len(tags))
	s.holds(s.unbound())
}
