package services

import (
	"fmt"
	"regexp"
	"syscall"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestHistoryOfAHungService lets the owner's service hang while no other host is fit. The handover afterwards takes no time, so
// only the detail can tell how long clients have waited.
func TestHistoryOfAHungService(t *testing.T) {
	t.Parallel()
	s := newSite(scene.New(t))
	h1, h2 := s.Servers[0], s.Servers[1]
	s.startAgent(h1, s.ConsulVIP, "")
	s.Await(s.OwnedBy(h1))
	s.startAgent(h2, s.ConsulVIP, "")
	s.crash(h2)

	s.Signal(s.webs[h1], syscall.SIGSTOP)
	s.Await(notFit(s.Scene, h1))
	noticed := time.Now()
	s.Pass(scene.Calm)
	waited := time.Since(noticed)
	s.revive(h2)
	s.Await(s.OwnedBy(h2))

	var told []string
	detail := regexp.MustCompile(`failed-check .* check web: timed out .*; the check had failed for (\S+)`)
	s.Await(scene.Expect("the owner's entry in the history", func() error {
		out := s.CLI.Succeed(h2, "history")
		told = detail.FindStringSubmatch(out)
		if told == nil {
			return fmt.Errorf("%s", out)
		}
		return nil
	}))
	failed, err := time.ParseDuration(told[1])
	s.NoError(err)
	s.Greater(failed, waited+time.Second, "the run that has timed out counts too")
}
