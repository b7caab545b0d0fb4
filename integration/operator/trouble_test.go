package operator

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// prints is met when the output of a command has a text so many times.
func prints(s *scene.Scene, h *lab.Host, text string, times int, args ...string) scene.Condition {
	return scene.Expect(fmt.Sprintf("%q to print %q %d times", args, text, times), func() error {
		if out := s.CLI.Run(h, args...).Stdout; strings.Count(out, text) != times {
			return errors.New(out)
		}
		return nil
	})
}

// TestSourceFilter moves addresses to a host that may not send from them. The only standby is drained.
func TestSourceFilter(t *testing.T) {
	t.Parallel()
	const cause = "lets h2 send only from its own address"
	s := scene.NewDual(t, scene.SharedLab(t))
	h1, h2 := s.Servers[0], s.Servers[1]
	procs := s.StartOn(scene.Config{}, h1, h2)
	s.NoError(s.FilterSources(t.Context(), h2, s.VIPs[0], s.VIPs[1]))
	t.Cleanup(func() { s.NoError(s.AllowSources(context.Background())) })
	s.CLI.Succeed(h1, "drain")

	s.AwaitWithin(time.Minute, scene.Logs(procs[0], "an address is unreachable at its owner", len(s.VIPs)))
	s.Await(prints(s, h1, cause, len(s.VIPs), "status"))
	s.Contains(s.CLI.Succeed(h1, "status", s.VIP.String()), cause)
	s.Contains(s.CLI.Found(s.CLI.Doctor(h2), "reachable", "problem").Found, cause)
	s.Holds(s.Addresses.AllOn(h2, s.VIPs...))
}

// TestRefusedReloadIsReported has an agent refuse its file, which shows on another host until a reload succeeds.
func TestRefusedReloadIsReported(t *testing.T) {
	t.Parallel()
	const refused = "refused its last reload"
	s := scene.New(t)
	h1, h2 := s.Servers[0], s.Servers[1]
	p := s.StartOn(scene.Config{}, h1)[0]
	s.Configure(h2, s.HCL(scene.Config{}))
	s.Configure(h1, "nonsense")
	s.Signal(p, syscall.SIGHUP)
	s.Await(prints(s, h2, refused, 1, "members"))
	s.Contains(s.CLI.Found(s.CLI.Doctor(h2), "reload", "problem").Found, "refused on h1")

	s.Configure(h1, fmt.Sprintf("data_dir = %q\n", t.TempDir())+s.HCL(scene.Config{}))
	s.Signal(p, syscall.SIGHUP)
	s.Await(prints(s, h2, refused, 0, "members"))
	s.Contains(s.CLI.Found(s.CLI.Doctor(h1), "reload", "problem").Found, "differ in data_dir")
}

// TestUnwritableDataDir fills the file system of an idle agent, and starts another on one that is read-only.
func TestUnwritableDataDir(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	for i, disk := range []struct {
		options, lines string
		err            error
	}{{"size=64k", "", syscall.ENOSPC}, {"ro", scene.KeepLine, syscall.EROFS}} {
		h, dir := s.Servers[i], t.TempDir()
		file := s.Configure(h, fmt.Sprintf("socket = %q\ndata_dir = %q\n", s.CLI.SocketOf(h), dir)+s.HCL(scene.Config{VIP: disk.lines}))
		script := fmt.Sprintf("mount -t tmpfs -o %s none %s && exec %s agent -config=%s", disk.options, dir, s.ConsulVIP, file)
		p := s.StartAs(h, lab.Command{Args: []string{"unshare", "--mount", "sh", "-c", script}})
		s.Await(s.Store.MemberOn(h))
		s.Await(s.OwnedBy(s.Servers[0]))
		filler := filepath.Join(fmt.Sprintf("/proc/%d/root", p.PID()), dir, "filler")
		s.ErrorIs(os.WriteFile(filler, make([]byte, 1<<20), 0o600), disk.err)
		s.Await(prints(s, h, disk.err.Error(), 1, "status", "-local", "-socket="+s.CLI.SocketOf(h)))
		s.Contains(s.CLI.Found(s.CLI.Doctor(h), "data-dir", "problem").Found, disk.err.Error())
	}
}

// TestAddressInUse starts agents for an address that another machine has. The commands name that machine long before the
// takeover gives up.
func TestAddressInUse(t *testing.T) {
	t.Parallel()
	scene.InFamilies(t, func(t *testing.T, s *scene.Scene, _ scene.Family) {
		h, stranger := s.Servers[0], s.Servers[2]
		s.NoError(stranger.AddAddress("eth0", scene.PrefixOf(s.VIP)))
		leave := sync.OnceFunc(func() { s.NoError(stranger.RemoveAddress("eth0", scene.PrefixOf(s.VIP))) })
		t.Cleanup(leave)

		began := time.Now()
		s.Start(h, scene.Config{})
		s.AwaitWithin(scene.SessionTTL/2, s.CLI.NoteSays(h, "another machine answers for the address, with the MAC "+stranger.MAC.String()))
		t.Logf("named %v after the start", time.Since(began))
		s.Contains(s.CLI.Fail(h, "status").Stderr, "no owner")
		s.Contains(s.CLI.Found(s.CLI.Doctor(h), "owners", "problem").Found, stranger.MAC.String())

		leave()
		s.Await(s.OwnedBy(h))
		s.Await(prints(s, h, stranger.MAC.String(), 0, "status"))
	})
}
