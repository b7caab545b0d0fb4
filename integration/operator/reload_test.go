package operator

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestReload adds an address, removes one and changes one, and leaves one alone.
func TestReload(t *testing.T) {
	t.Parallel()
	kept, dropped, tuned, added := scene.Addr(10, 77, 7, 1), scene.Addr(10, 77, 7, 2), scene.Addr(10, 77, 7, 3), scene.Addr(10, 77, 7, 4)
	s := scene.NewOf(t, scene.EveryAddress, kept, dropped, tuned, added)
	h1, h2 := s.Servers[0], s.Servers[1]
	quiet := scene.Block(kept, `announce { interval = "1h" }`) // so that only the reload could cause a frame
	before := s.Head(scene.Config{}) + quiet + scene.Block(dropped) + scene.Block(tuned)
	p := s.StartFrom(h1, s.Configure(h1, before))
	s.Await(s.Addresses.AllOn(h1, kept, dropped, tuned))
	s.StartFrom(h2, s.Configure(h2, before))
	s.Await(s.Store.MemberWith(h2, tuned, 100))
	events := s.Addresses.Monitor(h1)
	s.Await(s.Traffic.BurstOver(kept))
	keptIndex, tunedIndex, frames := s.Store.Index(kept), s.Store.Index(tuned), s.Traffic.Frames(kept)

	s.Configure(h1, s.Head(scene.Config{})+quiet+scene.Block(tuned, "priority = 50", `dead_man = "8s"`)+scene.Block(added))
	s.Signal(p, syscall.SIGHUP)
	s.Await(s.Addresses.AllOn(h1, kept, tuned, added))
	s.Await(s.Addresses.AllOn(h2, dropped))
	s.Await(s.Store.MemberWith(h1, tuned, 50))
	s.Await(scene.Expect("the new lifetime in the kernel", func() error {
		if latest := scene.LatestLifetime(events, tuned); latest != 8*time.Second {
			return fmt.Errorf("%v", latest)
		}
		return nil
	}))
	s.Await(scene.Logs(p, "configuration reloaded", 1))
	reloaded := scene.Logged(p, "configuration reloaded")[0]
	s.EqualValues(1, reloaded["unchanged"])
	s.Equal([]any{added.String()}, reloaded["added"])
	s.Equal([]any{dropped.String()}, reloaded["removed"])
	s.Equal([]any{tuned.String()}, reloaded["changed"])

	s.Pass(scene.Calm)
	s.Await(scene.Removed(events, dropped, true))
	for _, vip := range []netip.Addr{kept, tuned} {
		s.Holds(scene.Removed(events, vip, false))
		s.Equal([]string{h1.Name}, lab.HostsOf(s.Wire.Owned(vip)), "owners of %s", vip)
	}
	s.Equal(keptIndex, s.Store.Index(kept), "the lock of the kept address was written to")
	s.Equal(tunedIndex, s.Store.Index(tuned), "the lock of the changed address was written to")
	s.Equal(frames, s.Traffic.Frames(kept), "frames that announce the kept address")
	s.Traffic.InOrder("owners of the dropped address", []*lab.Host{h1, h2}, func() []string {
		return lab.HostsOf(s.Wire.Owned(dropped))
	})
	s.Running(p)
}

// TestReloadRefused reloads configurations with errors. Nothing changes. A further address in another subnet is no error.
func TestReloadRefused(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	p := s.StartOn(scene.Config{}, s.Servers[0])[0]
	ownership, index := s.Ownership(p), s.Store.Index(s.VIP)
	for i, wrong := range []struct{ hcl, complaint string }{
		{scene.Block(s.VIP, "priorty = 7"), `:9:1: Error: Unsupported argument`},
		{scene.Block(s.VIP, "priority = 7") + scene.Block(scene.Addr(10, 77, 7, 9), `interface = "eth9"`), `no such interface: "eth9"`},
		{scene.Block(scene.Addr(10, 9, 0, 1)), "this host could serve no address"},
	} {
		const refused = "configuration not reloaded, nothing has changed"
		s.Configure(p.Host, s.Head(scene.Config{})+wrong.hcl)
		s.Signal(p, syscall.SIGHUP)
		s.Await(scene.Logs(p, refused, i+1))
		line := scene.Logged(p, refused)[i]
		s.Equal("error", line.Get("@level"))
		s.Contains(line.Get("error"), wrong.complaint)
	}
	s.Pass(scene.Calm)
	s.Await(s.Store.MemberWith(p.Host, s.VIP, 100))
	s.Equal(index, s.Store.Index(s.VIP), "the lock was written to")
	s.Holds(scene.Logs(p, "configuration reloaded", 0))
	ownership.Unbroken()

	s.Configure(p.Host, s.HCL(scene.Config{})+scene.Block(scene.Addr(10, 9, 0, 1)))
	s.Signal(p, syscall.SIGHUP)
	s.Await(prints(s, p.Host, "cannot take 10.9.0.1: no such interface", 1, "members"))
	s.Holds(ownership.NotRemoved())
	s.Traffic.Seen(p.Host)
}

// TestReloadMovesToAnotherInterface moves the address to another interface and
// back. Then that interface goes, which must not concern the address any more.
func TestReloadMovesToAnotherInterface(t *testing.T) {
	s := scene.New(t)
	p := s.StartOn(scene.Config{}, s.Servers[0])[0]
	h1 := p.Host
	s.NoError(h1.AddInterface("eth1", net.HardwareAddr{2, 0, 0, 0, 1, 1}))
	t.Cleanup(func() { _ = h1.RemoveInterface("eth1") }) // the test itself may have done so
	for _, name := range []string{"eth1", "eth0"} {
		s.Configure(h1, s.HCL(scene.Config{VIP: fmt.Sprintf("interface = %q", name)}))
		s.Signal(p, syscall.SIGHUP)
		s.Await(heldOn(s, h1, name))
	}
	s.NoError(h1.RemoveInterface("eth1"))
	s.Pass(scene.Calm)
	s.Await(s.OwnedBy(h1))
	s.Running(p)
}

// heldOn is met when a host has the address on this interface, and its record
// says so.
func heldOn(s *scene.Scene, h *lab.Host, name string) scene.Condition {
	return scene.Expect(fmt.Sprintf("%s held on %s of %s", s.VIP, name, h.Name), func() error {
		if _, r, err := s.Store.Lock(s.VIP); err != nil || r.State != "held" || r.Interface != name {
			return errors.Join(err, fmt.Errorf("%+v", r))
		}
		addrs, err := h.Addresses(s.T.Context())
		for _, a := range addrs {
			if a.Prefix.Addr() == s.VIP && a.Interface == name {
				return nil
			}
		}
		return errors.Join(err, fmt.Errorf("its addresses %v", addrs))
	})
}

// TestStopDuringReload stops an instance while it hands over an address that a reload
// has removed. Its Consul agent does not answer.
func TestStopDuringReload(t *testing.T) {
	removed, kept := scene.Addr(10, 77, 7, 11), scene.Addr(10, 77, 7, 12)
	s := scene.NewOf(t, scene.EveryAddress, removed, kept)
	h2, h3 := s.Servers[1], s.Servers[2]
	p := s.Start(h2, scene.Config{})
	s.Await(s.Addresses.AllOn(h2, removed, kept))
	s.Start(h3, scene.Config{})
	s.Await(s.Store.MemberWith(h3, kept, 100))
	s.Faults.FreezeConsul(h2)

	s.Configure(h2, s.Head(scene.Config{})+scene.Block(kept))
	s.Signal(p, syscall.SIGHUP)
	s.Await(scene.Logs(p, "configuration reloaded", 1))
	s.Stop(p)
	s.AwaitWithin(2*scene.Soon, s.Addresses.AllOn(h3, removed, kept))
}

// TestSignalsWhileStarting holds an instance up while it reads its configuration,
// from a pipe. It obeys the signals afterwards.
func TestSignalsWhileStarting(t *testing.T) {
	s := scene.New(t)
	h1 := s.Servers[0]
	pipe := filepath.Join(h1.Dir, s.Name+".pipe")
	s.NoError(syscall.Mkfifo(pipe, 0o600))
	p := s.StartFrom(h1, pipe)
	toReader(s, pipe, func(f *os.File) {
		for _, signal := range []os.Signal{syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGUSR2} {
			s.Signal(p, signal)
		}
		_, err := f.WriteString(s.HCL(scene.Config{}))
		s.NoError(err)
	})
	s.Await(scene.Logs(p, "consul-vip started", 1)) // it has read the first to its end
	toReader(s, pipe, func(f *os.File) {
		_, err := f.WriteString(s.HCL(scene.Config{VIP: "priority = 7"}))
		s.NoError(err)
	})
	s.Await(scene.Logs(p, "configuration reloaded", 1))
	s.Await(s.OwnedBy(h1))
	s.Await(s.Store.MemberWith(h1, s.VIP, 7))
}

// toReader waits for a reader of a pipe and then writes to it.
func toReader(s *scene.Scene, pipe string, write func(*os.File)) {
	s.T.Helper()
	var f *os.File
	s.Await(scene.Expect("a reader of "+pipe, func() (err error) {
		f, err = os.OpenFile(pipe, os.O_WRONLY|syscall.O_NONBLOCK, 0) // refused while there is none
		return err
	}))
	write(f)
	s.NoError(f.Close())
}
