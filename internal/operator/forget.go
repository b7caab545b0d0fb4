package operator

import "context"

// DeleteLock deletes the lock of an address that no agent has any more. The error is consul.ErrConflict if the key has changed
// since an index.
func (o *Operator) DeleteLock(ctx context.Context, vip string, index uint64) error {
	return o.ensureRemoved(ctx, o.keys.Lock(vip), index)
}
