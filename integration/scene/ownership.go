package scene

import (
	"fmt"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// Ownership is the time in which one host must keep the address. Lost requests prove
// nothing, because a busy machine loses some by itself. The proof is that the kernel
// never removed the address, that the lock was not acquired again, and that the
// observer saw no other owner.
type Ownership struct {
	*Scene
	Process *lab.Process
	events  *lab.Process
	lock    uint64   // how often the lock was acquired before
	Owners  []string // that the observer saw so far
}

// Ownership begins to watch the instance that owns the address.
func (s *Scene) Ownership(owner *lab.Process) *Ownership {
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
	return &Ownership{s, owner, events, pair.LockIndex, lab.HostsOf(s.Wire.Owned(s.VIP))}
}

// Unbroken requires that the instance owned the address all the time.
func (o *Ownership) Unbroken() {
	o.T.Helper()
	o.Running(o.Process)
	o.Await(InState(o.Process, "active"))
	o.Await(o.OwnedBy(o.Process.Host))
	o.Holds(o.NotRemoved())
	pair, _ := o.Store.LockOf(o.VIP)
	o.Equal(o.lock, pair.LockIndex, "times that the lock was acquired")
	o.Equal(o.Owners, lab.HostsOf(o.Wire.Owned(o.VIP)), "owners seen by the observer")
	o.Traffic.NoLongGap()
}

// NotRemoved is met while the address has not left the kernel of its owner.
func (o *Ownership) NotRemoved() Condition { return Removed(o.events, o.VIP, false) }
