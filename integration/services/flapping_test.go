package services

import (
	"cmp"
	"fmt"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/integration/scene"
	"github.com/consul-vip/consul-vip/internal/testkit/availability"
	"github.com/consul-vip/consul-vip/internal/testkit/releases"
)

// flapRestarts is how many restarts of a service make its check flap, which then lasts for a minute.
const flapRestarts = 4

// TestFlappingTakesNoAddressDown restarts the service on all hosts until its checks flap, and then kills it on the owner.
// The client gets its pages from another host as soon as after any crash.
func TestFlappingTakesNoAddressDown(t *testing.T) {
	bound := availability.Settings{Check: config.DefaultCheckInterval}.Bound(availability.FailedCheck) // a crash needs no timeout
	for _, policy := range []string{"keep", "release"} {
		t.Run(policy, func(t *testing.T) {
			s := newSite(scene.New(t))
			for _, h := range s.Servers {
				s.startAgent(h, s.ConsulVIP, fmt.Sprintf("when_none_fit = %q", policy))
			}
			for range flapRestarts {
				s.crash(s.Servers...)
				s.revive(s.Servers...)
			}
			for _, h := range s.Servers {
				s.Await(s.Store.MemberWith(h, s.VIP, 100+lastRank))
			}
			s.Await(s.Addresses.AllBound())
			s.Settled()
			owner := s.Owner()
			s.Await(served(s.Scene, owner))

			s.NoError(s.webs[owner].Kill())
			crashed, stop := time.Now(), s.visit()
			next := s.TakenOver(owner)
			s.Await(served(s.Scene, next))
			s.Pass(time.Second)
			pages := stop()
			s.NotEmpty(pages)
			t.Logf("no page for %s", pages[0].at.Sub(crashed))
			s.Less(scene.Ran(crashed, pages[0].at), bound, "time without a page")

			s.Await(s.CLI.StatusSays(next, "check web: ", next.Name+":100(flapping)"))
			s.Contains(s.CLI.Succeed(owner, "status", "-local", "-socket="+s.CLI.SocketOf(owner)), "not fit, flapping")
			s.Regexp(`web +fit, flapping`, s.CLI.Succeed(next, "status", "-local", "-socket="+s.CLI.SocketOf(next)))
			s.Contains(s.CLI.Found(s.CLI.Doctor(next), "checks", "warning").Found, "passes on this host, but is flapping")
			s.Await(s.HTTP.MetricIs(next, `check_flapping{check="web"}`, 1))
		})
	}
}

// TestCrashLoopGetsNoAddressBack has the settings of a file that was imported from keepalived. Once the preferred host's
// check flaps, the client gets all pages from one other host, also if that has the last release.
func TestCrashLoopGetsNoAddressBack(t *testing.T) {
	const imported = "when_none_fit = \"release\"\npreempt = true\npreempt_delay = \"1s\"\n"
	for _, others := range []string{"this version", "last release"} {
		t.Run(others, func(t *testing.T) {
			var old string
			if others == "last release" {
				old = scene.ReleasedBinary(t, releases.Last().Commit)
			}
			s := newSite(scene.New(t))
			preferred := s.Servers[0]
			s.startAgent(preferred, s.ConsulVIP, imported+"priority = 10")
			for i, h := range s.Servers[1:] {
				s.startAgent(h, cmp.Or(old, s.ConsulVIP), imported+fmt.Sprint("priority = ", 20+i))
			}
			steady := s.Servers[1]
			s.Await(served(s.Scene, preferred))
			for range flapRestarts {
				s.crash(preferred)
				s.revive(preferred)
			}
			s.Await(served(s.Scene, steady))

			began, stop := time.Now(), s.visit()
			for range 3 {
				s.Pass(2 * time.Second) // twice preempt_delay
				s.crash(preferred)
				s.revive(preferred)
			}
			pages := stop()
			s.noLongGap(began, pages)
			s.Equal([]string{steady.Name}, hostsOf(pages), "the hosts that answered")

			s.CLI.Succeed(steady, "move", s.VIP.String(), "-to="+preferred.Name)
			s.Await(served(s.Scene, preferred))
		})
	}
}
