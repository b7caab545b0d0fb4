package platform

import (
	"fmt"
	"syscall"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
	"github.com/consul-vip/consul-vip/internal/testkit/releases"
)

// TestUpgradeWithIPv6PrefixLength has an address with /64 in the hosts' own subnet. The last release binds it so, and this one as
// /128. Neither an upgrade nor a later restart moves it. The last release cannot adopt the /128, so going back moves it once.
func TestUpgradeWithIPv6PrefixLength(t *testing.T) {
	t.Parallel()
	old := scene.ReleasedBinary(t, releases.Last().Commit)
	scene.Tries(t, func(t *testing.T) {
		s := scene.NewOfFamily(t, scene.SharedLabOf(t, lab.Clients), scene.IPv6)
		h1, h2 := s.Servers[0], s.Servers[1]
		start := func(h *lab.Host, bin string) *lab.Process {
			file := s.Configure(h, fmt.Sprintf("data_dir = %q\n", h.Dir+"/"+s.Name)+s.HCL(scene.Config{Suffix: "/64"}))
			return s.StartAs(h, lab.Command{Args: []string{bin, "agent", "-config=" + file}, Env: []string{scene.Restartable}})
		}
		hasLength := func(h *lab.Host, bits int) {
			s.Shell(h, fmt.Sprintf("ip address show dev eth0 | grep -F ' %s/%d '", s.VIP, bits))
		}
		replaceOwner := func(h *lab.Host) {
			ownership := s.Ownership(s.InstanceOn(h))
			ownership.Process = s.Replace(ownership.Process, syscall.SIGINT, func() *lab.Process { return start(h, s.ConsulVIP) })
			s.Pass(scene.Calm)
			ownership.Unbroken()
		}
		replace := func(h *lab.Host, bin string) {
			s.Signal(s.InstanceOn(h), syscall.SIGINT)
			s.Exits(s.InstanceOn(h), 0, scene.Soon)
			s.Await(scene.InState(start(h, bin), "standby"))
			s.Await(s.Store.MemberOn(h))
		}
		for _, h := range []*lab.Host{h1, h2} {
			start(h, old)
			s.Await(s.Store.MemberOn(h))
			s.Await(s.OwnedBy(h1))
		}
		s.RestartClient()

		replace(h2, s.ConsulVIP)
		replaceOwner(h1)
		hasLength(h1, 64)

		s.Zero(s.CLI.Run(h1, "move", "-to="+h2.Name, s.VIP.String()).Code)
		s.Await(s.OwnedBy(h2))
		hasLength(h2, 128)
		replaceOwner(h2)

		replace(h1, old)
		replace(h2, old)
		s.Await(s.OwnedBy(h1))
		hasLength(h1, 64)
		s.Pass(scene.Calm)
		s.Traffic.Seen(h1, h2, h1)
	})
}
