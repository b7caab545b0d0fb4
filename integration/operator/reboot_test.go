package operator

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// playbook is the section "Reboot a host" of docs/guides/operating.md, without Nomad.
type playbook struct {
	before, after string // the commands around the boot
	giveUp        string // the command for a drain that keeps failing
	list, state   string // the command that lists the hosts, and what the line of a host must say before the next one
}

func readPlaybook(s *scene.Scene) playbook {
	s.T.Helper()
	_, text, _ := strings.Cut(scene.ReadFile(s.T.T, "../../docs/guides/operating.md"), "## Reboot a host\n")
	text, _, _ = strings.Cut(text, "\n#")
	text = regexp.MustCompile(`(?m)^nomad .*\n`).ReplaceAllString(text, "")
	blocks := regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(text, -1)
	s.Len(blocks, 3)
	s.Empty(blocks[1][1], "the commands that are not Nomad's")
	giveUp := regexp.MustCompile("If it still fails, run `(.+?)`").FindStringSubmatch(text)
	s.NotNil(giveUp, "how to give up")
	wait := regexp.MustCompile("Before the next host, wait until `(.+?)` lists this one as `([^`]+)`\\.").FindStringSubmatch(text)
	s.NotNil(wait, "what to wait for")
	return playbook{before: blocks[0][1], after: blocks[2][1], giveUp: giveUp[1], list: wait[1], state: wait[2]}
}

// lists is met when the line of a host has the state.
func (p playbook) lists(s *scene.Scene, h *lab.Host) scene.Condition {
	return scene.Expect(fmt.Sprintf("%s to be %s", h.Name, p.state), func() error {
		out := s.CLI.Run(h, strings.Fields(p.list)[1:]...).Stdout
		if !regexp.MustCompile(`(?m)^` + h.Name + ` +` + p.state + ` `).MatchString(out) {
			return errors.New(out)
		}
		return nil
	})
}

// drain runs the command before the boot once.
func (p playbook) drain(s *scene.Scene, h *lab.Host) error {
	if r := s.CLI.Run(h, strings.Fields(p.before)[1:]...); r.Code != 0 {
		return errors.New(r.Stderr)
	}
	return nil
}

// database has an address that only the host of its primary can take. A file stands for that role.
type database struct {
	*scene.Scene
	addr netip.Addr
}

func (database) role(h *lab.Host) string { return filepath.Join(h.Dir, "primary") }

func (d database) hcl(h *lab.Host) string {
	return scene.Block(d.addr, `require = ["primary"]`, `when_none_fit = "release"`) +
		fmt.Sprintf("check \"primary\" {\ncommand = [\"test\", \"-e\", %q]\n}\n", d.role(h))
}

func (d database) switchOver(from, to *lab.Host) {
	d.T.Helper()
	d.NoError(os.Rename(d.role(from), d.role(to)))
	d.Await(d.Addresses.AllOn(to, d.addr))
}

// TestRollingReboot follows the guide on one host after the other, without a pause. The service starts long after the agent, and the
// host of the database's replica can never take the primary's address.
func TestRollingReboot(t *testing.T) {
	for _, whenNoneFit := range []string{"keep", "release"} { // the host is not fit, or cannot take the address
		t.Run(whenNoneFit, func(t *testing.T) {
			t.Parallel()
			s := newPairScene(t, scene.IPv4.Next())
			p, db, h1, h2 := readPlaybook(s), database{s, s.VIPs[1]}, s.Servers[0], s.Servers[1]
			hcl := func(h *lab.Host) string {
				web := scene.Block(s.VIP, scene.RequireWeb, fmt.Sprintf("when_none_fit = %q", whenNoneFit))
				return s.Head(scene.Config{}) + web + scene.CheckWeb + db.hcl(h)
			}
			s.NoError(os.WriteFile(db.role(h1), nil, 0o644))
			webs := map[*lab.Host]*lab.Process{}
			for _, h := range s.Servers {
				webs[h] = s.Services.Web(h, 200)
				s.StartFrom(h, s.Configure(h, hcl(h)))
				s.Await(s.Store.MemberWith(h, s.VIP, 100))
				s.Await(s.Addresses.AllOn(h1, s.VIPs...))
			}
			reboot := func(h *lab.Host) {
				s.Stop(s.InstanceOn(h))
				s.NoError(webs[h].Kill())
				s.Faults.KillConsul(h)()
				s.StartFrom(h, s.Configure(h, hcl(h)))
				s.Shell(h, p.after)
				s.Await(p.lists(s, h))
			}

			db.switchOver(h1, h2)
			s.NoError(p.drain(s, h1))
			s.Holds(s.Addresses.AllOn(h2, s.VIPs...))
			reboot(h1)

			db.switchOver(h2, h1)
			s.ErrorContains(p.drain(s, h2), fmt.Sprintf("%s keeps %s", h2.Name, s.VIP))
			s.Shell(h2, p.giveUp)
			s.Nil(s.Store.Get(scene.DrainKey(h2.Name)), "the drain that was given up")
			s.Holds(s.Addresses.AllOn(h2, s.VIP))

			s.Error(p.drain(s, h2))
			s.Services.Web(h1, 200)
			s.Await(scene.Expect("a repeated drain to succeed", func() error { return p.drain(s, h2) }))
			s.Holds(s.Addresses.AllOn(h1, s.VIPs...))
			reboot(h2)
			for _, h := range s.Servers {
				s.Nil(s.Store.Get(scene.DrainKey(h.Name)), "the drain of %s", h.Name)
			}
		})
	}
}
