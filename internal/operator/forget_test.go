package operator

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// h1 lets go of the address after a second, and then the lock is left to whoever still has it.
func TestForget(t *testing.T) {
	for name, tt := range map[string]struct {
		next  func(cluster)
		stays bool
	}{
		"nobody wants it":      {func(cluster) {}, false},
		"a member wants it":    {func(f cluster) { f.join("h2") }, true},
		"an unfit member does": {func(f cluster) { f.joinIneligible("h2") }, true},
		"consul lock holds it": {func(f cluster) { f.Begin("foreign", "Consul API Lock"); f.Put(lockKey, "", "foreign") }, true},
	} {
		t.Run(name, func(t *testing.T) {
			operated(t, func(ctx context.Context, o *Operator, f cluster) {
				f.join("h1")
				f.Put(lockKey, `{"state":"released","node":"h1"}`, "")
				after(time.Second, func() {
					tt.next(f)
					f.Put("p/.members/h1", `{"node":"h1","vips":{}}`, "of-h1")
				})
				require.NoError(t, o.Forget(ctx, "h1", []string{"10.77.0.9", vip}))
				assert.Equal(t, tt.stays, f.Get(lockKey) != nil, "the lock exists")
			})
		})
	}
}

func (f cluster) joinIneligible(node string) {
	f.Begin("of-"+node, "consul-vip")
	f.Put("p/.members/"+node, `{"ineligible":{"dead":["`+vip+`"]}}`, "of-"+node)
}

func TestForgetLeavesALockThatTheMemberHolds(t *testing.T) {
	operated(t, func(ctx context.Context, o *Operator, f cluster) {
		f.join("h1")
		f.hold("h1")
		require.ErrorIs(t, o.Forget(ctx, "h1", []string{vip}), ErrPending)
		assert.NotNil(t, f.Get(lockKey))
	})
}
