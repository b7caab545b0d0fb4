package operator

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// startLocal starts an instance with a socket and a check on a host.
func startLocal(s *scene.Scene, h *lab.Host, c scene.Config) *lab.Process {
	s.T.Helper()
	return s.StartFrom(h, s.Configure(h, fmt.Sprintf("socket = %q\n", s.CLI.SocketOf(h))+s.HCL(c)+scene.CheckWeb))
}

// localIs is met when the instance of a host tells of a status that passes a test.
func localIs(s *scene.Scene, h *lab.Host, expected string, test func(scene.LocalStatus) bool) scene.Condition {
	return scene.Expect("status -local on "+h.Name+" to show "+expected, func() error {
		if status := s.CLI.Local(h); !test(status) {
			return fmt.Errorf("%+v", status)
		}
		return nil
	})
}

// TestLocalStatus asks an owner and a standby for their status, before and after Consul loses
// its quorum, and when they have ended.
func TestLocalStatus(t *testing.T) {
	s := scene.New(t)
	h1, h2, h3 := s.Servers[0], s.Servers[1], s.Servers[2]
	c := scene.Config{VIP: scene.RequireWeb}
	s.Services.Web(h1, http.StatusOK)
	s.Services.Web(h2, http.StatusOK)
	owner := startLocal(s, h1, c)
	s.Await(scene.InState(owner, "active"))
	standby := startLocal(s, h2, c)
	s.Await(scene.InState(standby, "standby"))
	s.Await(s.Store.MemberOn(h2))
	s.Await(s.OwnedBy(h1))

	for _, h := range []*lab.Host{h1, h2} {
		info, err := os.Lstat(s.CLI.SocketOf(h))
		s.NoError(err)
		s.Equal(fs.ModeSocket|0o600, info.Mode())
	}
	session := s.Store.Session()
	s.Await(localIs(s, h1, "the owner", func(l scene.LocalStatus) bool {
		a := l.Addresses[0]
		return l.Node == h1.Name && l.Consul.Answers && session[:8] == l.Consul.Session && len(l.Transitions) == 3 &&
			a.VIP == s.VIP.String() && a.State == "active" && a.Owner == h1.Name && a.HoldLeft != nil && a.LifetimeLeft != nil &&
			a.Fitness == "fit" && len(l.Checks) == 1 && l.Checks[0].Fit
	}))
	s.Await(localIs(s, h2, "a standby that checks the owner's host", func(l scene.LocalStatus) bool {
		a := l.Addresses[0]
		return a.State == "standby" && a.Owner == h1.Name && a.HoldLeft == nil && a.LifetimeLeft == nil && a.Fitness == "fit" &&
			len(l.HostChecks) == 1 && l.HostChecks[0].Node == h1.Name && l.HostChecks[0].State == "alive"
	}))
	table := s.CLI.Succeed(h1, "status", "-local", "-socket="+s.CLI.SocketOf(h1))
	s.Regexp(fmt.Sprintf(`(?m)^%s +active +\S+ +eth0 +%s +[\d.]+s +[\d.]+s +yes$`, s.VIP, h1.Name), table)
	s.Regexp(`(?m)^web +fit `, table)
	s.Regexp(`(?m)^\S+ +\S+ +acquired +active +address bound$`, table)

	s.Faults.KillConsul(h2, h3)
	s.Await(localIs(s, h1, "that Consul does not answer", func(l scene.LocalStatus) bool { return !l.Consul.Answers && l.Consul.Error != "" }))
	s.Await(localIs(s, h2, "that Consul does not answer", func(l scene.LocalStatus) bool { return !l.Consul.Answers }))
	before := s.CLI.Local(h1).Addresses[0]
	s.Pass(scene.Calm)
	after := s.CLI.Local(h1).Addresses[0]
	s.Equal("active", after.State)
	s.Less(*after.HoldLeft, *before.HoldLeft-scene.Calm.Milliseconds()/2, "it comes nearer to its hold deadline")
	s.Positive(*after.HoldLeft)
	s.Contains(s.CLI.Succeed(h1, "status", "-local", "-socket="+s.CLI.SocketOf(h1)), "Consul: no answer for ")

	s.Stop(owner)
	r := s.CLI.Fail(h1, "status", "-local", "-socket="+s.CLI.SocketOf(h1))
	s.Contains(r.Stderr, s.CLI.SocketOf(h1)+": no agent listens there: start the agent")
	_, err := os.Lstat(s.CLI.SocketOf(h1))
	s.True(errors.Is(err, fs.ErrNotExist), "%v", err)
	s.Traffic.Seen(h1)
}
