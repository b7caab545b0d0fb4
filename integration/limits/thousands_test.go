package limits

import (
	"fmt"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

const (
	// addressesEnv is the number of addresses of TestThousandsOfAddresses.
	addressesEnv = "INTEGRATION_ADDRESSES"
	// eachUp is a generous time for one address of many to come up.
	eachUp = 100 * time.Millisecond
)

// restartable is the configuration of an instance whose next process can adopt its addresses.
var restartable = scene.Config{Env: []string{scene.Restartable}}

// TestThousandsOfAddresses starts three instances at once with many addresses. All come
// up, however long it takes, and no process ends. Then one is restarted and one is killed, and the next processes adopt
// their shares. The observer can ask for each address only rarely, but it also asks whenever a host begins to announce
// one, as a second owner would.
func TestThousandsOfAddresses(t *testing.T) {
	n := scene.NumberOf(t, addressesEnv, 1000)
	scene.Tries(t, func(t *testing.T) {
		s := scene.NewWith(t, scene.SharedLabOf(t, lab.Clients), time.Duration(n)*5*time.Millisecond, manyAddrs(n)...)
		began := time.Now()
		var procs []*lab.Process
		for _, h := range s.Servers {
			procs = append(procs, s.Start(h, restartable))
		}
		s.AwaitWithin(scene.Soon+time.Duration(n)*eachUp, allUp(s, procs))
		t.Logf("%d addresses up after %v: %v", n, time.Since(began), spread(s))
		procs[0] = adopts(s, procs[0], syscall.SIGINT)
		procs[1] = adopts(s, procs[1], syscall.SIGKILL)
		stayUp(s, procs)
		for _, vip := range s.VIPs {
			s.NotEmpty(s.Wire.Announced(vip), "announcements of %s that the observer has heard", vip)
		}
	})
}

// adopts ends a process by a signal, and returns the next one, which must have adopted every address of the host.
func adopts(s *scene.Scene, old *lab.Process, signal syscall.Signal) *lab.Process {
	s.T.Helper()
	share := 0
	for _, h := range s.Addresses.Hosts() {
		if h == old.Host {
			share++
		}
	}
	s.Signal(old, signal)
	s.Await(scene.Ended(old))
	began := time.Now() // the check has been refreshed until now
	p := s.Start(old.Host, restartable)
	adopted := func() int { return strings.Count(p.String(), `"reason":"address adopted"`) }
	for adopted() < share && time.Since(began) < scene.CheckTTL {
		s.Pass(100 * time.Millisecond)
	}
	if adopted() < share {
		s.Missed(fmt.Sprintf("%s to adopt %d addresses, not %d,", p.Host.Name, share, adopted()), began, time.Now())
	}
	s.T.Logf("%d addresses adopted %v after the end by the signal %q", share, time.Since(began), signal)
	return p
}

// stayUp requires that the instances refresh all addresses: these outlast a lifetime.
func stayUp(s *scene.Scene, procs []*lab.Process) {
	s.T.Helper()
	began := time.Now()
	s.Pass(scene.DeadMan + scene.Calm)
	keptSessions(s, procs)
	if seen := s.Addresses.AllBound().Seen(); seen != nil {
		s.Missed(fmt.Sprintf("a refresh of every address, not %v,", seen), began, time.Now())
	}
}

// keptSessions requires that processes still run. One that has lost its session has missed a renewal.
func keptSessions(s *scene.Scene, procs []*lab.Process) {
	s.T.Helper()
	for _, p := range procs {
		if !p.Running() {
			s.Exits(p, 4, 0)
			entries := p.Entries()
			end := entries[len(entries)-1].Time()
			s.Missed(p.Host.Name+" to keep its session", end.Add(-scene.CheckTTL-scene.StopTime), end)
		}
	}
}

// manyAddrs returns up to 32,000 addresses.
func manyAddrs(n int) []netip.Addr {
	var vips []netip.Addr
	for i := range n {
		vips = append(vips, scene.Addr(10, 77, byte(128+i/250), byte(1+i%250)))
	}
	return vips
}

// allUp is met when every address is bound. It fails the test if a process has ended. It
// looks rarely, because looking at so many addresses takes the CPU from the instances.
func allUp(s *scene.Scene, procs []*lab.Process) scene.Condition {
	all := s.Addresses.AllBound()
	return scene.Expect(all.Expected, func() error {
		s.Pass(time.Second / 2)
		keptSessions(s, procs)
		return all.Seen()
	})
}
