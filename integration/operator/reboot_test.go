package operator

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// fakeSSH runs a command in place of a host, whose /run is a directory beside the script. A reboot only asks the test for one.
const fakeSSH = `#!/bin/sh
run=$(dirname "$0")/${1#root@}
shift
[ "$*" = "systemctl reboot" ] && set -- touch /run/shutdown
exec sh -c "$(echo "$*" | sed "s|/run/|$run/|")"
`

// rebootLoop is a loop of docs/guides/operating.md. It runs on a server of Consul, which serves no address.
type rebootLoop struct {
	*scene.Scene
	admin   *lab.Host
	bin     string   // is first in the PATH
	env     []string // of the administrator's shell
	process *lab.Process
}

func newRebootLoop(s *scene.Scene) *rebootLoop {
	s.T.Helper()
	r := &rebootLoop{Scene: s, admin: s.ConsulServers[0], bin: s.T.TempDir()}
	r.env = []string{"PATH=" + r.bin + ":" + os.Getenv("PATH")}
	s.NoError(os.WriteFile(filepath.Join(r.bin, "ssh"), []byte(fakeSSH), 0o755))
	s.NoError(errors.Join(os.Symlink(s.ConsulVIP, filepath.Join(r.bin, "consul-vip")), os.Symlink(s.Consul, filepath.Join(r.bin, "consul"))))
	for _, h := range s.Servers {
		s.NoError(os.Mkdir(r.runOf(h), 0o755))
	}
	return r
}

func (r *rebootLoop) runOf(h *lab.Host) string { return filepath.Join(r.bin, h.Name) }

// blockAfter returns the first block of code after a heading of a guide.
func (r *rebootLoop) blockAfter(page, heading, language string) string {
	r.T.Helper()
	found := regexp.MustCompile("(?s)# " + heading + "\n.*?```" + language + "\n(.*?)```").FindStringSubmatch(scene.ReadFile(r.T.T, "../../docs/guides", page))
	r.NotNil(found, "a block after %q in %s", heading, page)
	return found[1]
}

// paste starts the loop below a heading, for the scene's hosts.
func (r *rebootLoop) paste(heading string) {
	r.T.Helper()
	loop := strings.Replace(r.blockAfter("operating.md", heading, "sh"), "h1 h2 h3", strings.Join(scene.Names(r.Servers), " "), 1)
	r.process = r.Launch(r.admin, "loop", lab.Command{Args: []string{"sh", "-c", loop + `echo "$all voters"`}, Env: r.env})
}

// shutsDown is met when the loop has told a host to reboot.
func (r *rebootLoop) shutsDown(h *lab.Host) scene.Condition {
	return scene.Expect("the loop to reboot "+h.Name, func() error {
		_, err := os.Stat(filepath.Join(r.runOf(h), "shutdown"))
		return err
	})
}

// waitsFor requires that the loop does not reboot a host, because that keeps an address.
func (r *rebootLoop) waitsFor(h *lab.Host, addr netip.Addr) {
	r.T.Helper()
	r.Await(scene.Outputs(r.process, fmt.Sprintf("%s keeps %s", h.Name, addr)))
	r.Pass(scene.Calm)
	r.Error(r.shutsDown(h).Seen(), "%s is rebooted", h.Name)
}

// reboot waits until the loop reboots a host, which must have left all addresses to another. The host's agent starts late.
func (r *rebootLoop) reboot(h, other *lab.Host, stop, start func()) {
	r.T.Helper()
	r.AwaitWithin(2*scene.Soon, r.shutsDown(h))
	r.Holds(r.Addresses.NotOn(h))
	r.Await(r.Addresses.AllOn(other, r.VIPs...))
	stop()
	r.Faults.KillConsul(h)()
	r.Await(scene.Expect("the end of the session of "+h.Name, func() error {
		if member, err := r.Store.Read(scene.MemberKey(h)); err != nil || member != nil && member.Session != "" {
			return fmt.Errorf("%+v, %v", member, err)
		}
		return nil
	}))
	r.NoError(errors.Join(os.RemoveAll(r.runOf(h)), os.Mkdir(r.runOf(h), 0o755)))
	r.Pass(2 * scene.Calm)
	r.NotNil(r.Store.Get(scene.DrainKey(h.Name)), "the loop goes on before the agent of %s is back", h.Name)
	start()
}

// ends requires that the loop ends, and leaves no host drained.
func (r *rebootLoop) ends() {
	r.T.Helper()
	r.Exits(r.process, 0, 2*scene.Soon)
	r.Contains(r.process.String(), fmt.Sprint(len(r.ConsulServers), " voters"))
	for _, h := range r.Servers {
		r.Nil(r.Store.Get(scene.DrainKey(h.Name)), "the drain of %s", h.Name)
	}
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

// TestRollingReboot pastes the guide's loops.
func TestRollingReboot(t *testing.T) {
	t.Parallel()
	for _, whenNoneFit := range []string{"keep", "release"} { // the host is not fit, or cannot take the address
		t.Run("systemd, "+whenNoneFit, func(t *testing.T) { rebootWithSystemd(t, whenNoneFit) })
	}
	t.Run("Nomad", rebootWithNomad)
}

// rebootWithSystemd has a service that starts long after the agent, and a database whose replica can never take the primary's address.
func rebootWithSystemd(t *testing.T, whenNoneFit string) {
	t.Parallel()
	s := newPairScene(t, scene.IPv4.Next())
	r, db, h1, h2 := newRebootLoop(s), database{s, s.VIPs[1]}, s.Servers[0], s.Servers[1]
	start := func(h *lab.Host) {
		web := scene.Block(s.VIP, scene.RequireWeb, fmt.Sprintf("when_none_fit = %q", whenNoneFit))
		s.StartFrom(h, s.Configure(h, s.Head(scene.Config{})+web+scene.CheckWeb+db.hcl(h)))
	}
	s.NoError(os.WriteFile(db.role(h1), nil, 0o644))
	webs := map[*lab.Host]*lab.Process{}
	for _, h := range s.Servers {
		webs[h] = s.Services.Web(h, 200)
		start(h)
		s.Await(s.Store.MemberWith(h, s.VIP, 100))
		s.Await(s.Addresses.AllOn(h1, s.VIPs...))
	}
	reboot := func(h, other *lab.Host) {
		stop := func() {
			s.Stop(s.InstanceOn(h))
			s.NoError(webs[h].Kill())
		}
		r.reboot(h, other, stop, func() { start(h) })
	}

	r.paste("With systemd")
	r.waitsFor(h1, db.addr)
	db.switchOver(h1, h2)
	reboot(h1, h2)

	db.switchOver(h2, h1)
	r.waitsFor(h2, s.VIP)
	s.Holds(s.Addresses.AllOn(h2, s.VIP))
	s.Services.Web(h1, 200)
	reboot(h2, h1)
	r.ends()
}

// rebootWithNomad has an address without a check, and one from a pool for the job of docs/guides/pools.md with one instance.
func rebootWithNomad(t *testing.T) {
	scene.NeedsNomad(t)
	t.Parallel()
	s := newPairScene(t, scene.IPv4.Next())
	r, bin := newRebootLoop(s), scene.Program(t, lab.Nomad)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	nomad, err := lab.StartNomad(ctx, bin, lab.NomadConfig{}, append([]*lab.Host{r.admin}, s.Servers...))
	s.NoError(err)
	s.Logs = append(s.Logs, nomad.LogTails)
	s.NoError(os.Symlink(bin, filepath.Join(r.bin, "nomad")))
	r.env = append(r.env, "NOMAD_ADDR="+nomad.Address())
	operate := func(command, stdin string) {
		t.Helper()
		out, err := r.admin.Run(t.Context(), lab.Command{Args: []string{"sh", "-c", command}, Env: r.env, Stdin: strings.NewReader(stdin)})
		s.NoError(err, "%s", out)
	}
	operate("nomad node eligibility -disable -self", "")
	agents := s.Configure(r.admin, scene.Block(s.VIP)+fmt.Sprintf("pool \"lab\" { addresses = [%q] }\n", s.VIPs[1]))
	operate(fmt.Sprintf("consul-vip job -binary=%s %s | nomad job run -detach -", s.ConsulVIP, agents), "")
	t.Cleanup(func() { _, _ = nomad.Run(context.Background(), "job", "stop", "-detach", "consul-vip") }) // the scene's end awaits the unbind
	hello := r.blockAfter("pools.md", "Run a job with a tag", "hcl")
	operate("nomad job run -detach -", strings.NewReplacer("= 2\n", "= 1\n", "10.77.0.100", s.VIPs[1].String()).Replace(hello))
	s.AwaitWithin(2*scene.Soon, s.Addresses.AllBound())
	for _, h := range s.Servers {
		s.Await(s.Store.MemberWith(h, s.VIP, 100))
	}

	r.paste("With Nomad")
	for i, h := range s.Servers { // the job is on the second host at the latest when its turn comes
		r.reboot(h, s.Servers[1-i], func() { s.NoError(nomad.Kill(h)) }, func() {
			_, err := nomad.Boot(h)
			s.NoError(err)
		})
	}
	r.ends()
	s.Contains(r.process.String(), fmt.Sprintf("%s keeps %s", s.Servers[1].Name, s.VIPs[1]), "the drain before Nomad's")
	s.CLI.Succeed(r.admin, "status")
}
