package scene

import (
	"fmt"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// Tenure is the time in which one host must keep the address. Lost requests prove
// nothing, because a busy machine loses some by itself. The proof is that the kernel
// never removed the address, that the lock was not acquired again, and that the
// observer saw no other owner.
type Tenure struct {
	*Scene
	Process *lab.Process
	events  *lab.Process
	lock    uint64   // how often the lock was acquired before
	Owners  []string // that the observer saw so far
}

// Tenure begins to watch the instance that owns the address.
func (s *Scene) Tenure(owner *lab.Process) *Tenure {
	s.T.Helper()
	s.Await(s.OwnedBy(owner.Host))
	s.Await(Expect("the observer to see "+owner.Host.Name, func() error {
		if seen := lab.HostsOf(s.Wire.Owned(s.VIP)); len(seen) == 0 || seen[len(seen)-1] != owner.Host.Name {
			return fmt.Errorf("%v", seen)
		}
		return nil
	}))
	events := s.Addresses.Monitor(owner.Host)
	pair, _ := s.Store.LockOf(s.VIP)
	return &Tenure{s, owner, events, pair.LockIndex, lab.HostsOf(s.Wire.Owned(s.VIP))}
}

// Unbroken requires that the instance owned the address all the time.
func (t *Tenure) Unbroken() {
	t.T.Helper()
	t.Running(t.Process)
	t.Await(InState(t.Process, "active"))
	t.Await(t.OwnedBy(t.Process.Host))
	t.Holds(t.NotRemoved())
	pair, _ := t.Store.LockOf(t.VIP)
	t.Equal(t.lock, pair.LockIndex, "times that the lock was acquired")
	t.Equal(t.Owners, lab.HostsOf(t.Wire.Owned(t.VIP)), "owners seen by the observer")
	t.Traffic.NoLongGap()
}

// NotRemoved is met while the address has not left the kernel of its owner.
func (t *Tenure) NotRemoved() Condition { return Removed(t.events, t.VIP, false) }
