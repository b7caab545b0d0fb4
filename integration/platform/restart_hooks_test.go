package platform

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestHooksComeInPairs restarts the shipped unit without one address and its hook, and then with an invalid file. The hooks
// keep their notes in the runtime directory.
func TestHooksComeInPairs(t *testing.T) {
	t.Parallel()
	scene.NeedsSystemd(t)
	scene.Tries(t, hooksComeInPairs)
}

func hooksComeInPairs(t *testing.T) {
	s := scene.NewDual(t, scene.SharedLab(t))
	hooked := func(name string, vip netip.Addr) string {
		return scene.Block(vip) + fmt.Sprintf(`hook %q {
			on      = ["acquired", "released", "lost"]
			vips    = [%q]
			command = ["sh", "-c", "echo $CONSUL_VIP_HOOK_EVENT >>/run/consul-vip/%[1]s"]
		}
		`, name, vip)
	}
	one := s.Head(scene.Config{}) + hooked("stays", s.VIPs[0])
	owner := s.BootShipped(s.Servers[0], one+hooked("leaves", s.VIPs[1]))
	ran := func(event string, times int) scene.Condition {
		return scene.Expect("the "+event+" hooks", func() error {
			return counted(strings.Count(owner.Journal("debug"), "a hook has run: event="+event), times)
		})
	}
	s.Await(ran("acquired", 2))
	standby := s.Servers[1]
	s.Start(standby, scene.Config{})
	s.Await(s.Store.AllContend(standby))
	s.RestartClient()

	owner.Configure(one)
	s.Adopts(owner.Restart, owner.Logs("address adopted"))
	s.Await(s.Addresses.AllOn(standby, s.VIPs[1]))
	s.Equal("acquired\nreleased\n", owner.Does("cat", "/run/consul-vip/leaves"))
	s.Equal("acquired\n", owner.Does("cat", "/run/consul-vip/stays"))

	owner.Configure(`vip "nowhere" {}`)
	fails(owner, "systemctl", "restart", scene.Unit)
	s.Await(ran("released", 2))
	s.Await(s.Addresses.AllOn(standby, s.VIPs...))
	s.Await(shows(owner, "ActiveState", "failed"))
	owner.Does("test", "!", "-L", "/run/consul-vip") // no agent could create the directory
}
