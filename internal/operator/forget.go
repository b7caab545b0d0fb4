package operator

import (
	"context"
	"slices"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// Abandoned reports whether the lock of a removed address is to be deleted: it exists, no member wants it, and no session holds
// it. So "consul lock" keeps its lock. s must be complete.
func Abandoned(s *kv.State, vip string) bool {
	lock, exists := s.Locks[vip]
	return exists && lock.Session == "" && len(s.Interests(vip)) == 0
}

// WantedBy reports whether one of these members holds an address or asks for it.
func WantedBy(s *kv.State, vip string, members []string) bool {
	_, owner := s.Owner(vip)
	return slices.Contains(members, owner) ||
		slices.ContainsFunc(s.Interests(vip), func(i kv.Interest) bool { return slices.Contains(members, i.Node) })
}

// DeleteLock deletes the lock of an address that no agent has any more. The error is consul.ErrConflict if the key has changed
// since an index.
func (o *Operator) DeleteLock(ctx context.Context, vip string, index uint64) error {
	return o.ensureRemoved(ctx, o.keys.Lock(vip), index)
}

// Forget waits until a member has let go of some addresses, of which there must be at least one. It then deletes the locks that
// are [Abandoned], or "consul-vip status" would go on failing for them.
func (o *Operator) Forget(ctx context.Context, node string, vips []string) error {
	s, err := o.await(ctx, vips[0], func(s *kv.State) bool {
		return !slices.ContainsFunc(vips, func(vip string) bool { return WantedBy(s, vip, []string{node}) })
	})
	if err != nil {
		return err
	}
	if s.Filtered { // a hidden member may want them
		return kv.ErrIncomplete
	}
	for _, vip := range vips {
		if !Abandoned(s, vip) {
			continue
		}
		if err := o.DeleteLock(ctx, vip, s.Locks[vip].Index); err != nil {
			return err
		}
	}
	return nil
}
