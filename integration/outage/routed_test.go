package outage

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestRoutedAddress has an address outside the hosts' subnet. Only its owner has a fixed address in the same block. First the
// owner's check fails, and later it loses its power in an outage.
func TestRoutedAddress(t *testing.T) {
	t.Parallel()
	l, fixed := scene.OwnLab(t, lab.ClusterConfig{Gateway: true}), netip.MustParsePrefix("203.0.113.2/29")
	s := scene.NewWith(t, l, 20*time.Millisecond, scene.Addr(203, 0, 113, 5))
	owner := s.Servers[0]
	s.NoError(owner.AddAddress("eth0", fixed))
	for _, h := range []*lab.Host{s.Client, s.Gateway} {
		s.IP(h, fmt.Sprintf("route add %s dev eth0", fixed.Masked()))
	}
	broken := func(h *lab.Host) string { return filepath.Join(h.Dir, "broken") }
	startFailover(s, func(h *lab.Host) string {
		check := fmt.Sprintf("check \"file\" {\ncommand = [\"test\", \"!\", \"-e\", %q]\n}\n", broken(h))
		return check + s.HCL(scene.Config{VIP: failoverLine + "\ninterface = \"eth0\"\nrequire = [\"file\"]"})
	}, s.Servers...)

	failsOver(s, "the failed check", owner, func(h *lab.Host) { s.NoError(os.WriteFile(broken(h), nil, 0o644)) })

	s.NoError(os.Remove(broken(owner)))
	s.Await(s.Store.MemberWith(owner, s.VIP, 100))
	s.CLI.Succeed(owner, "move", s.VIP.String(), "-to="+owner.Name)
	s.OwnerHeard()
	s.NoError(s.Cluster.Of(s.Servers[1]).Kill()) // the owner's death then ends the quorum
	standsIn(s, failsOver(s, "the power loss", owner, s.Faults.PowerOff))
}
