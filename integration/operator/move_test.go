package operator

import (
	"fmt"
	"net/netip"
	"strings"
	"syscall"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestPin moves an address by a key, as an operator does. Nothing exits.
func TestPin(t *testing.T) {
	s := scene.New(t)
	procs := s.StartAll(scene.Config{})
	for _, p := range []*lab.Process{procs[2], procs[1]} {
		s.Store.Put(scene.PinKey(s.VIP), p.Host.Name)
		s.Await(s.OwnedBy(p.Host))
	}
	s.Running(procs...)
}

// TestPinWithoutOwner stops the owner to which an address is pinned. No other node
// takes the address until the pin is gone.
func TestPinWithoutOwner(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	procs := s.StartAll(scene.Config{})
	h1, h2 := procs[0].Host, procs[1].Host
	s.Store.Put(scene.PinKey(s.VIP), h2.Name)
	s.Await(s.OwnedBy(h2)) // so it has seen the pin
	s.Stop(procs[1])
	s.Pass(scene.Calm)
	s.Holds(s.Addresses.Unbound())
	s.Store.Remove(scene.PinKey(s.VIP))
	s.Traffic.Seen(h1, h2, s.TakenOver(h2))
	s.Running(procs[0], procs[2])
}

// TestPinToNobody takes an address away from all instances. They leave it to
// "consul lock", and take it back when the pin is gone.
func TestPinToNobody(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	procs := s.StartAll(scene.Config{})
	s.Store.Put(scene.PinKey(s.VIP), "-")
	s.Await(scene.Expect("the lock to be released", func() error {
		pair, r, err := s.Store.Lock(s.VIP)
		if err == nil && (pair.Session != "" || r.State != "released") {
			err = fmt.Errorf("%s with session %q", pair.Value, pair.Session)
		}
		return err
	}))
	s.Holds(s.Addresses.Unbound())
	s.Pass(scene.Calm)
	s.Holds(s.Addresses.Unbound())

	lock := s.StartConsulLock(procs[0].Host)
	s.Await(lock.Holds())
	lock.Release()
	s.Await(scene.Ended(lock.Process))
	s.Pass(scene.Calm)
	s.Holds(s.Addresses.Unbound())
	s.Store.Remove(scene.PinKey(s.VIP))
	s.Owner()
	s.Running(procs...)
}

// addNeighbour gives a scene another address before its instances are started.
func addNeighbour(s *scene.Scene) netip.Addr {
	other := scene.Addr(10, 77, 8, 1)
	s.VIPs = append(s.VIPs, other)
	return other
}

// TestMove pins one of two addresses by command. Nothing exits, and the other
// address stays where it is.
func TestMove(t *testing.T) {
	scene.InFamilies(t, func(_ *testing.T, s *scene.Scene, _ scene.Family) { moves(s) })
}

func moves(s *scene.Scene) {
	s.T.Helper()
	other := addNeighbour(s)
	procs := s.StartAll(scene.Config{})
	index := s.Store.Index(other)
	h1, h2, h3 := procs[0].Host, procs[1].Host, procs[2].Host

	uncommon := strings.ToUpper(s.VIP.StringExpanded()) // all output has the canonical form
	out := s.CLI.Succeed(h3, "move", uncommon, "-pin", "-to="+h2.Name)
	unpin := fmt.Sprintf("`consul-vip unpin -prefix=%s %s`", s.Name, s.VIP)
	s.Regexp(fmt.Sprintf(`^%s: %s -> %s in %s, pinned there until %s\nFailover is off: if %[3]s stops or fails, the address stays down.\n$`,
		s.VIP, h1.Name, h2.Name, took, unpin), out)
	s.Await(s.OwnedBy(h2))
	s.Equal(h2.Name, s.Store.Pin())
	row := s.CLI.Status(h1)
	s.Equal("pinned to "+h2.Name, row["note"])
	s.Equal(h2.Name, row["pin"])
	s.Equal(index, s.Store.Index(other), "the lock of %s was written to", other)
	s.Running(procs...)
}

// TestMoveRefused gives moves that are impossible, which change nothing, and one to the owner.
func TestMoveRefused(t *testing.T) {
	s := scene.New(t)
	h1 := s.StartOn(scene.Config{}, s.Servers[:2]...)[0].Host
	index := s.Store.Index(s.VIP)
	vip, unknown := s.VIP.String(), scene.Addr(10, 77, 8, 2).String()
	for _, tt := range []struct {
		args     []string
		complain string
	}{
		{[]string{"--to", "h9", vip}, "h9 does not contend for " + vip},
		{[]string{unknown}, vip}, // the address that there is
	} {
		r := s.CLI.Fail(h1, append([]string{"move"}, tt.args...)...)
		s.Empty(r.Stdout)
		s.Contains(r.Stderr, tt.complain)
		s.Empty(s.Store.Pin(), "nothing is written")
	}
	s.Equal(index, s.Store.Index(s.VIP))
	out := s.CLI.Succeed(h1, "move", vip, "-pin", "-to="+h1.Name)
	s.Regexp("^"+vip+": "+h1.Name+" holds it, pinned there until `", out)
	s.Equal(h1.Name, s.Store.Pin())
}

// TestMoveWithoutTarget moves an address to the best placed other node, and unpins
// it there.
func TestMoveWithoutTarget(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	h1 := s.StartAll(scene.Config{})[0].Host
	out := s.CLI.Succeed(h1, "move", "-pin", s.VIP.String())
	next := s.TakenOver(h1)
	s.Contains(out, fmt.Sprintf("%s: %s -> %s", s.VIP, h1.Name, next.Name))
	s.Equal(next.Name, s.Store.Pin())

	for _, want := range []string{next.Name + " holds it, no longer pinned", "was not pinned"} {
		s.Contains(s.CLI.Succeed(h1, "unpin", s.VIP.String()), want)
		s.Empty(s.Store.Pin())
	}
	s.Pass(scene.Calm)
	s.Await(s.OwnedBy(next))
	s.Traffic.Seen(h1, next)
}

// TestMoveTimesOut moves from a node whose process is frozen. The command gives up before the owner's
// check expires.
func TestMoveTimesOut(t *testing.T) {
	s := scene.New(t)
	procs := s.StartAll(scene.Config{})
	h1, h2 := procs[0].Host, procs[1].Host
	s.Faults.Freeze(procs[0])
	r := s.CLI.Fail(h2, "move", s.VIP.String(), "-pin", "-to="+h2.Name, "-timeout=1s")
	s.Signal(procs[0], syscall.SIGCONT)
	s.Empty(r.Stdout)
	s.Contains(r.Stderr, h1.Name+" holds it (pinned to "+h2.Name+")")
	s.Contains(r.Stderr, "consul-vip unpin")
	s.Equal(h2.Name, s.Store.Pin(), "the pin stays")
	s.AwaitWithin(2*scene.Soon, s.OwnedBy(h2))
}

// took matches the time that a command prints.
const took = `[\d.]+ m?s`
