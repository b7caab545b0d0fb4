package outage

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestHistoryOfAFailover lets a check fail while all of Consul's servers are down, and reads why the address moved.
func TestHistoryOfAFailover(t *testing.T) {
	t.Parallel()
	s := scene.NewDual(t, scene.OwnLab(t, lab.Clients.Cluster()))
	startFailover(s, func(h *lab.Host) string { return failoverGroup(s, h) }, s.Servers...)
	h1 := s.Servers[0]
	revive := s.Faults.KillConsul(s.ConsulServers...)
	s.Pass(5 * time.Second)
	h := failsOver(s, "a failing check", h1, func(h *lab.Host) { s.NoError(os.WriteFile(filepath.Join(h.Dir, "down"), nil, 0o644)) })
	getsTheLock(s, h, revive)

	want := regexp.MustCompile(fmt.Sprintf(` %s +%s +failed-check .*\n.* %[2]s +%[2]s +outage .*\n$`, h1.Name, h.Name))
	s.AwaitWithin(2*scene.Soon, scene.Expect("the history to end with the failed check and the lock's return", func() error {
		out := s.CLI.Run(h, "history", s.VIP.String()).Stdout
		if !want.MatchString(out) {
			return fmt.Errorf("%s", out)
		}
		t.Logf("history:\n%s", out)
		return nil
	}))
}
