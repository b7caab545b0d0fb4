package services

import (
	"syscall"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestRestartWithAPool restarts the owner of a service's address under the cap. The new process learns only from its first
// poll that it wants the address.
func TestRestartWithAPool(t *testing.T) {
	t.Parallel()
	scene.Tries(t, restartWithAPool)
}

func restartWithAPool(t *testing.T) {
	s := scene.New(t)
	h1, h2 := s.Servers[0], s.Servers[1]
	c := scene.Config{Env: append([]string{scene.Restartable}, scene.Capped.Env...)}
	s.Services.Register(h1, "web", api.HealthPassing, scene.AddressTag(s.VIP))
	s.Services.Register(h2, "web", api.HealthPassing, scene.AddressTag(s.VIP))
	old := s.Services.StartPool(h1, c)
	s.Await(s.OwnedBy(h1))
	s.Services.StartPool(h2, c)
	s.Await(s.Store.MemberOn(h2))
	s.RestartClient()
	ownership := s.Ownership(old)

	ownership.Process = s.Replace(old, syscall.SIGINT, func() *lab.Process { return s.Services.StartPool(h1, c) })
	s.Exits(old, 0, scene.Soon)
	s.Pass(2 * scene.Calm)
	ownership.Unbroken()
}
