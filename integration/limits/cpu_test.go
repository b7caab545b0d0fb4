package limits

import (
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// fewCPU is what TestLittleCPU leaves to the owner, in cores.
const fewCPU = 0.05

// TestLittleCPU gives the owner of a hundred addresses a twentieth of a core. It keeps them.
func TestLittleCPU(t *testing.T) {
	t.Parallel()
	group := newCgroup(t, lab.CPULimit(fewCPU))
	s := scene.NewWith(t, scene.SharedLabOf(t, lab.Clients), 100*time.Millisecond, scene.Addrs(14, 1, 100)...)
	h1, h2 := s.Servers[0], s.Servers[1]
	owner := s.StartAs(h1, lab.Command{Args: group.Args(s.ConsulVIP, "agent", "-config="+s.Configure(h1, s.HCL(scene.Config{})))})
	began := time.Now()
	s.AwaitWithin(2*scene.Soon, s.Addresses.AllOn(h1, s.VIPs...))
	t.Logf("%d addresses up after %v", len(s.VIPs), time.Since(began))
	s.StartStandby(h2, scene.Config{})
	s.Settled()
	ownership := s.Ownership(owner)
	before := loadOf(s, owner)
	s.Pass(scene.HoldTime + scene.Slack)
	core, _ := loadOf(s, owner).since(before)
	t.Logf("it used %.1f %% of a core", 100*core)
	ownership.Unbroken()
	s.Holds(s.Addresses.AllOn(h1, s.VIPs...))
}
