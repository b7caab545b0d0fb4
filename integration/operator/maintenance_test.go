package operator

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// newPairScene has two hosts with Consul's servers elsewhere, and the default prefix, which the manual's commands need.
func newPairScene(t *testing.T) *scene.Scene {
	t.Helper()
	s := scene.NewIn(t, scene.OwnLab(t, lab.ClusterConfig{Hosts: 2, ClientAgents: true, Gateway: true}))
	s.Name = "consul-vip"
	return s
}

// playbook is the section "Reboot a host" of docs/guides/operating.md, without Nomad.
type playbook struct {
	before, after string   // the commands around the boot
	list, state   string   // the command that lists the hosts, and what the line of a host must say before the next one
	notes         []string // what that line must not say
}

func readPlaybook(s *scene.Scene) (p playbook) {
	s.T.Helper()
	_, text, _ := strings.Cut(scene.ReadFile(s.T.T, "../../docs/guides/operating.md"), "## Reboot a host\n")
	text, _, _ = strings.Cut(text, "\n#")
	text = regexp.MustCompile(`(?m)^nomad .*\n`).ReplaceAllString(text, "")
	blocks := regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(text, -1)
	s.Len(blocks, 3)
	s.Empty(blocks[1][1], "the commands that are not Nomad's")
	var words []string
	for _, span := range regexp.MustCompile("`(.+?)`").FindAllStringSubmatch(regexp.MustCompile(`Before the next host[^.]*`).FindString(text), -1) {
		words = append(words, span[1])
	}
	s.GreaterOrEqual(len(words), 2, "what to wait for")
	return playbook{before: blocks[0][1], after: blocks[2][1], list: words[0], state: words[1], notes: words[2:]}
}

// lists is met when the line of a host has the state, and none of the notes.
func (p playbook) lists(s *scene.Scene, h *lab.Host, notes ...string) scene.Condition {
	return scene.Expect(fmt.Sprintf("%s to be %s, without %q", h.Name, p.state, notes), func() error {
		out := s.CLI.Run(h, strings.Fields(p.list)[1:]...).Stdout
		line := regexp.MustCompile(`(?m)^` + h.Name + ` +` + p.state + ` .*`).FindString(out)
		if line == "" || slices.ContainsFunc(notes, func(note string) bool { return strings.Contains(line, note) }) {
			return errors.New(out)
		}
		return nil
	})
}

// TestRollingReboot follows the guide on one host after the other, without a pause. The service starts after the agent.
func TestRollingReboot(t *testing.T) {
	for _, whenNoneFit := range []string{"keep", "release"} { // the host is not fit, or cannot take the address
		t.Run(whenNoneFit, func(t *testing.T) {
			t.Parallel()
			s := newPairScene(t)
			p := readPlaybook(s)
			hcl := s.HCL(scene.Config{VIP: fmt.Sprintf("%s\nwhen_none_fit = %q", scene.RequireWeb, whenNoneFit)}) + scene.CheckWeb
			var webs []*lab.Process
			for _, h := range s.Servers {
				webs = append(webs, s.Services.Web(h, 200))
				s.StartWith(hcl, h)
				s.Await(s.Store.MemberWith(h, s.VIP, 100))
				s.Await(s.OwnedBy(s.Servers[0]))
			}
			for i, h := range s.Servers {
				s.Shell(h, p.before)
				s.Holds(s.Addresses.AllOn(s.Servers[1-i], s.VIP))

				s.Stop(s.InstanceOn(h))
				s.NoError(webs[i].Kill())
				s.Faults.KillConsul(h)()
				s.StartFrom(h, s.Configure(h, hcl))

				s.Shell(h, p.after)
				s.Await(p.lists(s, h))
				s.Services.Web(h, 200)
				s.Await(p.lists(s, h, p.notes...))
			}
			for _, h := range s.Servers {
				s.Nil(s.Store.Get(scene.DrainKey(h.Name)), "the drain of %s", h.Name)
			}
		})
	}
}

// TestForgottenDrain asks doctor before and after the owner's end, and follows its advice.
func TestForgottenDrain(t *testing.T) {
	t.Parallel()
	s := newPairScene(t)
	h1, h2 := s.Servers[0], s.Servers[1]
	s.StartOn(scene.Config{}, h1, h2)
	s.CLI.Succeed(h2, "drain")
	s.Contains(s.CLI.Fail(h1, "undrain", "-node=h2.example.org").Stderr, "did you mean h2?")
	findings := s.CLI.Doctor(h2)
	s.Equal("drained: h2", s.CLI.Found(findings, "drains", "warning").Found)
	s.Empty(scene.WithStatus(findings, "problem"))

	s.Faults.PowerOff(h1)
	s.Await(s.CLI.NoteSays(h2, "all members are drained"))
	problem := s.CLI.Found(s.CLI.Doctor(h2), "owners", "problem")
	s.Contains(problem.Found, "all members are drained")
	s.NotContains(s.CLI.Succeed(h2, "drain", "-node=h1"), "->", "the record names the dead host, and no takeover is to come")

	s.Shell(h2, problem.Fix)
	s.Await(s.OwnedBy(h2))
	s.NotContains(s.CLI.Succeed(h2, "drain", "-node=h1"), "->", "the dead host is a silent owner")
}

// TestDrainOfAnOwnerWithoutConsul kills the owner's Consul agent. The standby gets the lock, but leaves the address to the owner for
// as long as it is not fit itself.
func TestDrainOfAnOwnerWithoutConsul(t *testing.T) {
	t.Parallel()
	s := newPairScene(t)
	h1, h2 := s.Servers[0], s.Servers[1]
	hcl := s.HCL(scene.Config{VIP: scene.RequireWeb + "\non_outage = \"failover\""}) + scene.CheckWeb
	s.Services.Web(h1, 200)
	s.StartWith(hcl, h1)
	s.Await(s.OwnedBy(h1))
	s.StartWith(hcl, h2)
	s.OwnerHeard()
	s.Faults.KillConsul(h1)
	s.Await(s.CLI.NoteSays(h2, "takeover in progress, h1 may still keep it"))

	r := s.CLI.Fail(h2, "drain", "-node=h1", "-timeout=5s", "-json")
	s.Holds(s.Addresses.AllOn(h1, s.VIP))
	s.Contains(r.Stderr, "it stays drained until")
	s.JSONEq(fmt.Sprintf(`{"node":"h1","drained":true,"moved":[],"kept":[{"reason":"it has not moved yet","addresses":[%q]}]}`, s.VIP), r.Stdout)

	s.CLI.Succeed(h2, "undrain", "-node=h1")
	waiting := s.Launch(h2, "drain", lab.Command{Args: []string{s.ConsulVIP, "drain", "-node=h1", "-timeout=1m"}})
	s.Await(prints(s, h2, `"drained": true`, 1, "members", "-json"))
	s.Services.Web(h2, 200)
	s.Exits(waiting, 0, time.Minute)
	s.Holds(s.Addresses.AllOn(h2, s.VIP))
	s.Regexp(fmt.Sprintf(`^%s: h1 -> h2 in .*\nh1 takes no address until`, s.VIP), waiting.String())
}
