package services

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestStandbyBesideAnUnboundAddress kills the agent of a host that serves only an address with bind = false.
func TestStandbyBesideAnUnboundAddress(t *testing.T) {
	t.Parallel()
	scene.Tries(t, standbyBesideAnUnboundAddress)
}

func standbyBesideAnUnboundAddress(t *testing.T) {
	bound := scene.IPv4.Next()
	unbound := scene.IPv4.Next()
	s := scene.NewWith(t, scene.SharedLab(t), 50*time.Millisecond, bound)
	h1, h2 := s.Servers[0], s.Servers[1]
	hcl := s.Head(scene.Config{}) + scene.Block(bound, "") + scene.Block(unbound, "bind = false")
	s.StartFrom(h2, s.Configure(h2, hcl))
	s.Await(s.Store.MemberOn(h2))
	s.CLI.Succeed(h2, "move", "-pin", bound.String(), "-to="+h2.Name)
	s.CLI.Succeed(h2, "move", unbound.String(), "-to="+h2.Name)

	diary := filepath.Join(h1.Dir, s.Name+".events")
	wrote := func(want string) scene.Condition {
		return scene.Expect(fmt.Sprintf("the events %q", want), func() error {
			if got, _ := os.ReadFile(diary); string(got) != want {
				return fmt.Errorf("%q", got)
			}
			return nil
		})
	}
	file := s.Configure(h1, hcl+fmt.Sprintf(`
hook "diary" {
  on      = ["standby", "acquired"]
  command = ["sh", "-c", "echo $CONSUL_VIP_HOOK_EVENT >>$0", %q]
}
`, diary))
	start := func() *lab.Process { return s.StartFrom(h1, file, scene.Restartable) }
	p := start()
	s.Await(wrote("standby\n"))
	s.Await(s.Store.MemberOn(h1))
	s.CLI.Succeed(h1, "move", "-pin", unbound.String(), "-to="+h1.Name)
	s.Await(wrote("standby\nacquired\n"))

	s.Adopts(func() {
		s.Signal(p, syscall.SIGKILL)
		s.Await(scene.Ended(p))
		p = start()
	}, scene.Expect("the adoption", func() error { return scene.Tells(p, "adopted the session of the previous process").Seen() }))
	s.Await(wrote("standby\nacquired\nacquired\n"))
}
