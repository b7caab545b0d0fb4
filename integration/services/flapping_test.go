package services

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
	"github.com/consul-vip/consul-vip/internal/testkit/availability"
	"github.com/consul-vip/consul-vip/internal/testkit/releases"
)

// flapRestarts is how many restarts of a service make its check flap, which then lasts for a minute.
const flapRestarts = 4

// site is a scene with a web server on each host, and agents that check them.
type site struct {
	*scene.Scene
	webs map[*lab.Host]*lab.Process
}

func newSite(t *testing.T) site {
	s := site{scene.New(t), map[*lab.Host]*lab.Process{}}
	for _, h := range s.Servers {
		s.webs[h] = s.Services.Web(h, 200)
	}
	return s
}

// startAgent starts a binary on a host, with more lines for the vip block, and waits until that host is fit.
func (s site) startAgent(h *lab.Host, binary, vip string) {
	s.T.Helper()
	hcl := fmt.Sprintf("socket = %q\n", s.CLI.SocketOf(h)) + s.HCL(scene.Config{VIP: scene.RequireWeb + "\n" + vip}) + s.HTTP.Listening() + scene.CheckWeb
	s.StartAs(h, lab.Command{Args: []string{binary, "agent", "-config=" + s.Configure(h, hcl)}})
	s.Await(fit(s.Scene, h))
}

// crash kills the web servers of some hosts, and waits until their agents have noticed.
func (s site) crash(hosts ...*lab.Host) {
	s.T.Helper()
	for _, h := range hosts {
		s.NoError(s.webs[h].Kill())
	}
	for _, h := range hosts {
		s.Await(notFit(s.Scene, h))
	}
}

// revive starts the web servers of some hosts again, and waits until their checks pass.
func (s site) revive(hosts ...*lab.Host) {
	s.T.Helper()
	for _, h := range hosts {
		s.webs[h] = s.Services.Web(h, 200)
	}
	for _, h := range hosts {
		s.Await(fit(s.Scene, h))
	}
}

// fit is met when a member contends for the address as a fit host.
func fit(s *scene.Scene, h *lab.Host) scene.Condition {
	return scene.Expect(h.Name+" to be fit", func() error {
		contended, err := s.Store.Priorities(h)
		if priority, contends := contended[s.VIP]; err == nil && (!contends || priority >= unfitRank) {
			err = fmt.Errorf("its priorities are %v", contended)
		}
		return err
	})
}

// A page is an answer that the client got.
type page struct {
	at   time.Time
	from string // the host's name
}

// visit lets the client fetch one page after the other. stop returns those that it got.
func (s site) visit() (stop func() []page) {
	const patience = 250 * time.Millisecond
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		// A host of the lab makes one connection at a time, so a lost SYN must not hold up the next request.
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		return s.Client.Dial(ctx, network, address)
	}
	client := http.Client{Timeout: patience, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	ctx, cancel := context.WithCancel(s.T.Context())
	var pages []page
	var visitor sync.WaitGroup
	visitor.Go(func() {
		for lab.Sleep(ctx, 20*time.Millisecond) == nil {
			if response, err := client.Get("http://" + netip.AddrPortFrom(s.VIP, scene.WebPort).String()); err == nil {
				if name, err := io.ReadAll(response.Body); err == nil {
					pages = append(pages, page{time.Now(), string(name)})
				}
				_ = response.Body.Close()
			}
		}
	})
	return func() []page {
		cancel()
		visitor.Wait()
		return pages
	}
}

// TestFlappingTakesNoAddressDown restarts the service on all hosts until its checks flap, and then kills it on the owner.
// The client gets its pages from another host as soon as after any crash.
func TestFlappingTakesNoAddressDown(t *testing.T) {
	bound := availability.Settings{Check: availability.CheckTime(2, 500*time.Millisecond, 450*time.Millisecond)}.Bound(availability.FailedCheck)
	for _, policy := range []string{"keep", "release"} {
		t.Run(policy, func(t *testing.T) {
			s := newSite(t)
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
			s := newSite(t)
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
			last := began
			for _, p := range append(stop(), page{time.Now(), steady.Name}) {
				s.Equal(steady.Name, p.from, "the host that answered after %s", p.at.Sub(began))
				s.Less(scene.Ran(last, p.at), scene.LongestGap, "time without a page")
				last = p.at
			}

			s.CLI.Succeed(steady, "move", s.VIP.String(), "-to="+preferred.Name, "-pin=false")
			s.Await(served(s.Scene, preferred))
		})
	}
}
