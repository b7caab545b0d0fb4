package takeover

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// debounce is how long an instance waits until a lost carrier counts.
const debounce = 500 * time.Millisecond

// TestStandbyLinkDown takes out the cable of a standby while its Consul stays reachable.
// From the carrier debounce on it is no successor: nothing that an operator does gives it
// the address, and the owner serves all the time.
func TestStandbyLinkDown(t *testing.T) {
	t.Run("moved to", func(t *testing.T) {
		s, ownership, standby := newStandbyLinkScene(t)
		r := s.CLI.Fail(standby, "move", s.VIP.String(), "-to="+standby.Name)
		s.Empty(r.Stdout)
		s.Contains(r.Stderr, standby.Name+" does not contend for "+s.VIP.String())
		s.Empty(s.Store.Pin(), "nothing is written")
		s.Pass(scene.Calm)
		ownership.Unbroken()

		s.NoError(standby.Plug("eth0"))
		s.Await(s.Store.MemberOn(standby))
		s.CLI.Succeed(standby, "move", s.VIP.String(), "-to="+standby.Name)
		s.Await(s.OwnedBy(standby))
	})
	t.Run("owner drained", func(t *testing.T) {
		s, ownership, standby := newStandbyLinkScene(t)
		owner := ownership.Process.Host
		r := s.CLI.Fail(owner, "drain")
		s.Contains(r.Stderr, fmt.Sprintf("%s keeps %s (no other member contends for it; %s cannot take it: the link is down)", owner.Name, s.VIP, standby.Name))
		s.Pass(scene.Calm)
		ownership.Unbroken()

		s.NoError(standby.Plug("eth0"))
		s.Await(s.OwnedBy(standby))
		s.Running(ownership.Process)
	})
	t.Run("pinned to", func(t *testing.T) {
		s, ownership, standby := newStandbyLinkScene(t)
		s.Store.Put(scene.PinKey(s.VIP), standby.Name)
		s.Pass(scene.Calm)
		ownership.Unbroken()
	})
	t.Run("owner stopped", func(t *testing.T) {
		s, ownership, standby := newStandbyLinkScene(t)
		s.Pass(scene.Calm) // until the owner has heard of it too
		s.Stop(ownership.Process)
		_, r := s.Store.LockOf(s.VIP)
		s.Equal("released", r.State, "there is no successor")
		s.NoError(standby.Plug("eth0"))
		s.Await(s.OwnedBy(standby))
	})
}

// newStandbyLinkScene starts an owner and a standby and takes out the standby's cable.
func newStandbyLinkScene(t *testing.T) (s *scene.Scene, owner *scene.Ownership, standby *lab.Host) {
	t.Helper()
	s = scene.NewWithClients(t)
	procs := s.StartOn(scene.Config{}, s.Servers[:2]...)
	owner, standby = s.Ownership(procs[0]), procs[1].Host
	s.Faults.Unplug(standby, "eth0")
	began := time.Now()
	s.AwaitWithin(debounce+scene.Slack, notMemberOn(s, standby))
	t.Logf("the standby left the members of the address %v after its cable was out", time.Since(began))
	return s, owner, standby
}

// notMemberOn is met when the instance of a host is a member that contends for none of
// the addresses.
func notMemberOn(s *scene.Scene, h *lab.Host) scene.Condition {
	return scene.Expect(fmt.Sprintf("%s to contend for none of %v", h.Name, s.VIPs), func() error {
		contended, err := s.Store.Priorities(h)
		for vip := range contended {
			if err == nil && slices.Contains(s.VIPs, vip) {
				err = fmt.Errorf("its addresses %v", contended)
			}
		}
		return err
	})
}
