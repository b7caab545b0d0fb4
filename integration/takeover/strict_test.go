package takeover

import (
	"fmt"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// strict has a successor wait for the previous owner's TTL, and the first instance for
// that of an owner that may have been.
var strict = scene.Config{VIP: `takeover = "strict"`}

// TestStrictLostReleased has the frame get lost by which the owner says that it has
// released the address. The successor waits for the owner's TTL, but still hears: the same
// frame, heard later, ends the wait.
func TestStrictLostReleased(t *testing.T) {
	s := scene.NewWithClients(t)
	h1, h2 := s.Servers[0], s.Servers[1]
	owner := s.StartOn(scene.Config{}, h1)[0]
	successor := s.StartStandby(h2, strict)
	hears := deafen(s, h2, h1)
	s.Stop(owner)
	s.Await(scene.InState(successor, "acquired"))
	s.Pass(scene.Calm)
	s.Holds(s.Addresses.Unbound())

	lost := s.Wire.Released(s.VIP)
	s.NotNil(lost, "a released frame")
	hears()
	began := time.Now()
	s.NoError(h1.Send("eth0", lost.Frame()))
	s.AwaitWithin(scene.Slack, s.OwnedBy(h2))
	t.Logf("served %v after the frame", time.Since(began))
	s.Traffic.Seen(h1, h2)
}

// TestStrictUnknownRecord starts an instance where the lock says nothing of the previous
// owner. It waits for as long as that one could have a session.
func TestStrictUnknownRecord(t *testing.T) {
	t.Parallel()
	s := scene.NewWithClients(t)
	s.Store.Put(scene.LockKey(s.VIP), "mine")
	const longTTL = scene.SessionTTL + 10*time.Second // the least wait is as long as the default
	p := s.Start(s.Servers[0], scene.Config{Consul: fmt.Sprintf("session_ttl = %q", longTTL), VIP: strict.VIP})
	const waits = "waiting for the previous owner's TTL"
	s.Await(scene.Logs(p, waits, 1))
	wait := scene.Logged(p, waits)[0]
	left, err := time.ParseDuration(wait.Get("for"))
	s.NoError(err)
	acquired := scene.Logged(p, "state changed")[1]
	s.Equal("acquired", acquired.Get("state"))
	passed := wait.Time().Sub(acquired.Time()) + time.Millisecond // to which the log rounds
	s.GreaterOrEqual(passed+left, longTTL, "the wait for an unknown owner")
	s.Pass(scene.Calm)
	s.Holds(s.Addresses.Unbound())
}

// deafen drops the ARP frames that a host receives from another, before any program sees
// them, until hear or the end of the test.
func deafen(s *scene.Scene, h, from *lab.Host) (hear func()) {
	s.T.Helper()
	return s.Faults.FilterFrames(h, fmt.Sprintf("type filter hook ingress device \"eth0\" priority 0; ether saddr %s ether type arp drop", from.MAC))
}
