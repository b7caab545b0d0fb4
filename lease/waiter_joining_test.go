package lease

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// An owner that exits for a conflict releases its lock, and deletes its member key a moment later. Whenever a better placed
// member joins, the lock must not stay free for longer than that.
func TestAMemberJoinsDuringAConflict(t *testing.T) {
	const exit = 6 * time.Millisecond
	for name, joins := range map[string]time.Duration{"before the release": -exit / 2, "before the exit": exit / 2, "after the exit": 2 * exit} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(owner *instance) {
				with := func(priority int) testLock {
					l := ours
					l.Priority = priority
					return l
				}
				release := time.Now().Add(10 * time.Second)
				go func() {
					owner.run(with(10), func(_ context.Context, h *Hold) Result {
						h.Bound(0)
						time.Sleep(time.Until(release))
						return Result{Reason: errors.New("a conflict"), Contested: &kv.Contested{MAC: "02:00:00:00:ff:01"}}
					})
					time.Sleep(exit)
					owner.process.Leave()
				}()
				standby := owner.node("h3")
				last := standby.holdLock(with(30))
				synctest.Sleep(time.Until(release.Add(joins)))
				joiner := owner.node("h2")
				next := joiner.holdLock(with(20))
				select {
				case <-next.held:
				case <-last.held:
				}
				assert.Less(owner.t, time.Since(release), max(exit, joins)+time.Millisecond, "the time without a holder")
				synctest.Sleep(time.Second)
				_, _ = next.release("done"), last.release("done")
				require.NoError(owner.t, errors.Join(joiner.stop(), standby.stop()))
			})
		})
	}
}
