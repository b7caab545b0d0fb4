package platform

import (
	"fmt"
	"syscall"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
	"github.com/consul-vip/consul-vip/internal/testkit/releases"
)

// TestUpgradeMovesNothing replaces the last release by planned restarts, as the packages and the jobs do, and then goes back.
// Meanwhile doctor finds the same settings in both versions.
func TestUpgradeMovesNothing(t *testing.T) {
	t.Parallel()
	old := scene.ReleasedBinary(t, releases.Last().Commit)
	for name, line := range map[string]string{"defaults": "", "failover": `on_outage = "failover"`} {
		scene.RunTries(t, name, func(t *testing.T) { upgradeMovesNothing(t, old, line) })
	}
}

func upgradeMovesNothing(t *testing.T, old, line string) {
	s := scene.NewWithClients(t)
	h1, h2, h3 := s.Servers[0], s.Servers[1], s.Servers[2]
	hcl := s.Head(scene.Config{}) + scene.CheckWeb + scene.Block(s.VIP, scene.RequireWeb, line)
	start := func(h *lab.Host, bin string) *lab.Process {
		file := s.Configure(h, fmt.Sprintf("data_dir = %q\n", h.Dir+"/"+s.Name)+hcl)
		return s.StartAs(h, lab.Command{Args: []string{bin, "agent", "-config=" + file}, Env: []string{scene.Restartable}})
	}
	for _, h := range s.Servers {
		s.Services.Web(h, 200)
		start(h, old)
		s.Await(s.Store.MemberOn(h))
		s.Await(s.OwnedBy(h1))
	}
	s.RestartClient()
	ownership := s.Ownership(s.InstanceOn(h1))
	replace := func(h *lab.Host, bin string) {
		if h == h1 {
			ownership.Process = s.Replace(ownership.Process, syscall.SIGINT, func() *lab.Process { return start(h, bin) })
		} else {
			s.Signal(s.InstanceOn(h), syscall.SIGINT)
			s.Exits(s.InstanceOn(h), 0, scene.Soon)
			s.Await(scene.Mentions(start(h, bin), "a service is fit"))
		}
		s.Await(s.Store.MemberOn(h))
		s.Pass(scene.Calm)
		ownership.Unbroken()
	}

	replace(h2, s.ConsulVIP)
	s.CLI.Found(s.CLI.Doctor(h2), "settings", "ok")
	replace(h1, s.ConsulVIP)
	replace(h3, s.ConsulVIP)

	for _, h := range s.Servers {
		replace(h, old)
	}
	s.Traffic.NoLongGap()
}
