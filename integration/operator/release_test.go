package operator

import (
	"fmt"
	"testing"

	"github.com/consul-vip/consul-vip/integration/scene"
)

// TestReleaseKey asks the owner for the address by a key. A request to another
// node changes nothing.
func TestReleaseKey(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	procs := s.StartAll(scene.Config{})
	h1 := procs[0].Host
	ownership := s.Ownership(procs[0])
	s.Store.Put(scene.ReleaseKey(s.VIP), procs[1].Host.Name)
	s.Pass(scene.Calm)
	ownership.Unbroken()

	s.Store.Put(scene.ReleaseKey(s.VIP), h1.Name)
	next := s.TakenOver(h1)
	s.Nil(s.Store.Get(scene.ReleaseKey(s.VIP)), "the request is still there")
	s.Traffic.Seen(h1, next)
	s.Running(procs...)
}

// TestReleaseKeyToConsulLock asks the only instance for the address. It lets go of
// it for "consul lock" and takes it back afterwards.
func TestReleaseKeyToConsulLock(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	p := s.StartOn(scene.Config{}, s.Servers[0])[0]
	lock := s.StartConsulLock(s.Servers[2])
	s.Store.Put(scene.ReleaseKey(s.VIP), p.Host.Name)
	s.Await(lock.Holds())
	s.Nil(s.Store.Get(scene.ReleaseKey(s.VIP)), "the request is still there")
	s.Holds(s.Addresses.Unbound())
	lock.Release()
	s.AwaitWithin(2*scene.Soon, s.OwnedBy(p.Host))
	s.Running(p)
}

// TestRelease has one of two addresses handed over by command. The other stays
// where it is.
func TestRelease(t *testing.T) {
	s := scene.New(t)
	other := addNeighbour(s)
	procs := s.StartAll(scene.Config{})
	index := s.Store.Index(other)
	h1 := procs[0].Host
	out := s.CLI.Succeed(procs[2].Host, "release", s.VIP.String())
	next := s.TakenOver(h1)
	s.Regexp(fmt.Sprintf(`^%s: %s -> %s in %s\n$`, s.VIP, h1.Name, next.Name, took), out)
	s.Equal(index, s.Store.Index(other), "the lock of %s was written to", other)
	s.Running(procs...)
}

// TestReleaseWithoutOwner asks for an address that no instance has. No request is
// left behind.
func TestReleaseWithoutOwner(t *testing.T) {
	s := scene.New(t)
	p := s.StartOn(scene.Config{}, s.Servers[0])[0]
	s.Stop(p)
	r := s.CLI.Fail(p.Host, "release", s.VIP.String())
	s.Contains(r.Stderr, "no agent holds "+s.VIP.String())
	s.Nil(s.Store.Get(scene.ReleaseKey(s.VIP)))
}

// TestReleaseToConsulLock has the only instance let go by command, while "consul
// lock" waits.
func TestReleaseToConsulLock(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	p := s.StartOn(scene.Config{}, s.Servers[0])[0]
	lock := s.StartConsulLock(s.Servers[2])
	out := s.CLI.Succeed(p.Host, "release", s.VIP.String())
	s.Contains(out, s.VIP.String()+": "+p.Host.Name+" -> ")
	s.Await(lock.Holds())
	s.Holds(s.Addresses.Unbound())
	lock.Release()
	s.AwaitWithin(2*scene.Soon, s.OwnedBy(p.Host))
	s.Running(p)
}

// TestReleaseAndHold keeps an address from all instances by command, gives it to
// "consul lock" and lets the instances have it again.
func TestReleaseAndHold(t *testing.T) {
	t.Parallel()
	s := scene.New(t)
	procs := s.StartAll(scene.Config{})
	h1, h3 := procs[0].Host, procs[2].Host
	out := s.CLI.Succeed(h3, "release", "-hold", s.VIP.String())
	s.Regexp(fmt.Sprintf(`^%s: %s -> nobody in %s, and no node takes it until .consul-vip unpin`, s.VIP, h1.Name, took), out)
	s.Holds(s.Addresses.Unbound())
	s.Equal("-", s.Store.Pin())
	row := s.CLI.Status(h1)
	s.Equal("free", row["state"])
	s.Contains(row["note"], "released by "+h1.Name)
	s.Contains(row["note"], "pinned to nobody")

	lock := s.StartConsulLock(h3)
	s.Await(lock.Holds())
	lock.Release()
	s.Await(s.CLI.StatusIs(h1, "free"))
	s.Pass(scene.Calm)
	s.Holds(s.Addresses.Unbound())
	unpin := fmt.Sprintf("consul-vip unpin -prefix=%s %s", s.Name, s.VIP)
	s.Contains(s.CLI.Fail(h1, "status").Stderr, unpin)
	s.Equal(unpin, s.CLI.Found(s.CLI.Doctor(h1), "owners", "problem").Fix)

	out = s.CLI.Succeed(h3, "unpin", s.VIP.String())
	s.Regexp(fmt.Sprintf(`^%s: nobody -> h\d in %s, no longer pinned\n$`, s.VIP, took), out)
	s.Owner()
	s.Running(procs...)
}
