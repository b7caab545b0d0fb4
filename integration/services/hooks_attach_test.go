package services

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// attachScript is the program of the hook that attaches the address on a host. A test replaces it by setAttach.
func attachScript(s *scene.Scene, h *lab.Host) string { return filepath.Join(h.Dir, s.Name+".attach") }

func setAttach(s *scene.Scene, h *lab.Host, script string) {
	s.T.Helper()
	s.NoError(os.WriteFile(attachScript(s, h)+".new", []byte(script), 0o600))
	s.NoError(os.Rename(attachScript(s, h)+".new", attachScript(s, h)))
}

// startUnbound starts an agent with bind = false, whose first hook always fails, and does not attach.
func startUnbound(s *scene.Scene, h *lab.Host, attach string) {
	s.T.Helper()
	setAttach(s, h, attach)
	s.StartFrom(h, s.Configure(h, s.Head(scene.Config{})+scene.Block(s.VIP, "bind = false")+fmt.Sprintf(`
hook "chat" {
  on      = ["acquired"]
  command = ["false"]
}
hook "attach" {
  on      = ["acquired"]
  command = ["sh", %q]
  timeout = "1m"
  attach  = true
}
`, attachScript(s, h))))
	s.Await(s.Store.MemberOn(h))
}

// TestHookThatCannotAttach has a host whose provider refuses it.
func TestHookThatCannotAttach(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	h1, h2, vip := s.Servers[0], s.Servers[1], s.VIP.String()
	startUnbound(s, h1, "true")
	s.CLI.Succeed(h1, "move", vip, "-to=h1")
	s.CLI.Succeed(h1, "status")
	startUnbound(s, h2, "exit 7")

	s.Contains(s.CLI.Fail(h1, "move", vip, "-to=h2").Stderr, "h2 has a warning: hook attach: exit status 7")
	s.CLI.Succeed(h1, "move", vip, "-to=h1")
	s.CLI.Succeed(h1, "status")

	s.Contains(s.CLI.Fail(h1, "drain", "-node=h1", "-timeout=2s").Stderr, "not done yet")
	s.Await(s.CLI.NoteSays(h1, "failing on h2: hook attach: exit status 7"))
	s.Contains(s.CLI.Fail(h1, "status").Stderr, "hook attach: exit status 7")

	setAttach(s, h2, "true")
	s.CLI.Succeed(h1, "drain", "-node=h1", "-timeout=1m")
	s.Await(scene.Expect("status to succeed", func() error {
		if r := s.CLI.Run(h1, "status"); r.Code != 0 {
			return errors.New(r.Stderr)
		}
		return nil
	}))
}

// TestSlowHookThatAttaches has a hook that takes longer than the commands' default timeout.
func TestSlowHookThatAttaches(t *testing.T) {
	t.Parallel()
	for _, command := range []string{"move", "drain"} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			s := scene.New(t)
			h1, h2 := s.Servers[0], s.Servers[1]
			startUnbound(s, h1, "true")
			s.CLI.Succeed(h1, "move", s.VIP.String(), "-to=h1")
			startUnbound(s, h2, "sleep 25; touch $0.done")
			s.CLI.Succeed(h1, command, map[string]string{"move": s.VIP.String(), "drain": "-node=h1"}[command])
			s.FileExists(attachScript(s, h2) + ".done")
		})
	}
}

// TestGroupAtAProviderThatAttachesInTurn has a provider that refuses each request for a server while it changes that server. One
// change takes longer than a short turn.
func TestGroupAtAProviderThatAttachesInTurn(t *testing.T) {
	t.Parallel()
	s := scene.NewOf(t, scene.EveryAddress, scene.IPv4.Next(), scene.IPv4.Next())
	h1, h2 := s.Servers[0], s.Servers[1]
	start := func(h *lab.Host, attach string) {
		setAttach(s, h, attach)
		group := scene.Group("web", "", scene.Block(s.VIPs[0], "bind = false"), scene.Block(s.VIPs[1], "bind = false"))
		s.StartWith(s.Head(scene.Config{})+group+fmt.Sprintf(`
hook "attach" {
  on      = ["acquired"]
  command = ["sh", %q]
  timeout = "1m"
}
`, attachScript(s, h)), h)
	}
	start(h1, "true")
	s.CLI.Succeed(h1, "move", "web", "-to=h1")
	start(h2, "flock -n $0.lock sleep 17")
	s.CLI.Succeed(h1, "move", "web", "-to=h2")
	s.NotContains(s.CLI.Succeed(h1, "status"), "warning")
}
