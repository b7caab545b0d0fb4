package integration

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

const (
	// addressesEnv is the number of addresses of TestThousandsOfAddresses.
	addressesEnv = "INTEGRATION_ADDRESSES"
	// eachUp is a generous time for one address of many to come up.
	eachUp = 100 * time.Millisecond
)

// forMany is the configuration of the tests with a thousand addresses: an operator's. Their start keeps both processors
// busy for seconds, and beside other labs the short times of the other tests would end the sessions.
var forMany = config{sessionTTL: defaultSessionTTL, deadMan: byDefault.deadMan, consul: byDefault.consul}

// TestThousandsOfAddresses starts three instances at once with many addresses. All come
// up, however long it takes, and no process ends. The observer can ask for each address only
// rarely, but it also asks whenever a host begins to announce one, as a second owner would.
func TestThousandsOfAddresses(t *testing.T) {
	n := numberOf(t, addressesEnv, 1000)
	tries(t, func(t *testing.T) {
		s := newSceneWith(t, sharedLabOf(t, lab.Clients), time.Duration(n)*5*time.Millisecond, manyAddrs(n)...)
		began := time.Now()
		var procs []*lab.Process
		for _, h := range s.Servers {
			procs = append(procs, s.start(h, forMany))
		}
		s.awaitWithin(soon+time.Duration(n)*eachUp, s.allUp(procs))
		t.Logf("%d addresses up after %v: %v", n, time.Since(began), s.spread())
		s.stayUp(procs)
		for _, vip := range s.vips {
			s.NotEmpty(s.observer.Announced(vip), "announcements of %s that the observer has heard", vip)
		}
	})
}

// stayUp requires that the instances refresh all addresses: these outlast a lifetime.
func (s *scene) stayUp(procs []*lab.Process) {
	s.t.Helper()
	began := time.Now()
	s.pass(forMany.deadMan + calm)
	s.keptSessions(procs)
	if seen := s.allBound().seen(); seen != nil {
		s.missed(fmt.Sprintf("a refresh of every address, not %v,", seen), began, time.Now())
	}
}

// keptSessions requires that processes still run. One that has lost its session has missed a renewal.
func (s *scene) keptSessions(procs []*lab.Process) {
	s.t.Helper()
	for _, p := range procs {
		if !p.Running() {
			s.exits(p, 4, 0)
			entries := p.Entries()
			end := entries[len(entries)-1].Time()
			s.missed(p.Host.Name+" to keep its session", end.Add(-defaultCheckTTL-stopTime), end)
		}
	}
}

// manyAddrs returns up to 32,000 addresses.
func manyAddrs(n int) []netip.Addr {
	var vips []netip.Addr
	for i := range n {
		vips = append(vips, addr(10, 77, byte(128+i/250), byte(1+i%250)))
	}
	return vips
}

// allUp is met when every address is bound. It fails the test if a process has ended. It
// looks rarely, because looking at so many addresses takes the CPU from the instances.
func (s *scene) allUp(procs []*lab.Process) condition {
	all := s.allBound()
	return condition{all.expected, func() error {
		s.pass(time.Second / 2)
		s.keptSessions(procs)
		return all.seen()
	}}
}
