package lease

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/lease/kv"
)

var errStop = cause.Stop.Errorf("stopped by signal")

func forShop() testLock {
	l := ours
	l.Service = "shop"
	return l
}

// contendUnserved contends for a lock without ever binding its address, until end is called.
func (b *instance) contendUnserved(lock testLock) (end func(why error)) {
	ctx, cancel := context.WithCancelCause(b.t.Context())
	c, ended := b.contender(lock), make(chan End, 1)
	go func() {
		ended <- holdWhile(ctx, c, func(ctx context.Context, _ *Hold) Result {
			<-ctx.Done()
			return Result{}
		})
	}()
	return func(why error) {
		cancel(why)
		receive(b.t, ended, "the end of the hold")
	}
}

// h1 hands over because its service has left, and h2 never binds the address.
func TestAServiceLeavesDuringAHandover(t *testing.T) {
	for name, tt := range map[string]struct {
		early bool  // h2 has ended its contention before the lock arrives, but its member key does not say so yet
		why   error // nil: h2 dies
	}{
		"it leaves h2 during the takeover": {why: kv.ErrServiceLeft},
		"it has just left h2":              {why: kv.ErrServiceLeft, early: true},
		"h2's agent stops":                 {why: errStop},
		"h2's agent has just stopped":      {why: errStop, early: true},
		"h2 dies":                          {},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(b *instance) {
				lock := forShop()
				h := b.holdLock(lock)
				h.acquired()
				o := b.second()
				end := o.contendUnserved(lock)
				synctest.Sleep(5 * time.Second)

				if tt.early {
					end(tt.why)
				}
				lock.Unfit = kv.ErrServiceLeft
				b.contenders[vip].Set(lock.Terms)
				h.ends(Transferred)
				b.contendUnserved(lock)(kv.ErrServiceLeft)
				b.close(vip)
				synctest.Sleep(10 * time.Millisecond)
				require.Equal(b.t, "h2", b.record().Node)
				if tt.why == nil {
					b.consul.Destroy(b.consul.Get(lockKey).Session)
				}
				if !tt.early {
					end(tt.why)
				}
				reserved := !errors.Is(tt.why, kv.ErrServiceLeft)
				if reserved {
					o.process.Leave()
				}
				o.close(vip)
				synctest.Sleep(5 * time.Second)

				keys, _ := b.process.State()
				r := keys.Locks[vip].Record
				require.Empty(b.t, keys.Locks[vip].Session)
				assert.Equal(b.t, reserved, r.LastService() == "shop", "reserved")
				assert.Equal(b.t, reserved, len(keys.Names()) == 1, "status lists it")
				assert.True(b.t, len(r.MayAnswer()) > 0 && !r.Stopped(), "the next owner needs a proof")
				_ = o.stop()
			})
		})
	}
}

// The lock was released for a failed check, so no hold ends when the service leaves.
func TestAServiceLeavesAFreeLock(t *testing.T) {
	for name, tt := range map[string]struct {
		why                  error
		otherWants, reserved bool
	}{
		"it leaves":                     {why: kv.ErrServiceLeft},
		"the agent stops":               {why: errStop, reserved: true},
		"another host has it unhealthy": {why: kv.ErrServiceLeft, otherWants: true, reserved: true},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(b *instance) {
				failed := kv.Record{State: kv.RecordReleased, Node: "h1", Service: "shop", At: wallClock()}
				failed.Explain(kv.ErrUnfit)
				b.consul.Put(lockKey, string(failed.Encode()), "")
				lock := forShop()
				lock.Unfit, lock.UnfitIneligible = kv.ErrUnfit, true
				o := b.second()
				if tt.otherWants {
					o.contender(lock)
				}
				end := b.contendUnserved(lock)
				synctest.Sleep(5 * time.Second)
				end(tt.why)
				b.close(vip)
				synctest.Sleep(2 * departureLasts)

				r := b.record()
				assert.Empty(b.t, b.consul.Get(lockKey).Session)
				assert.Equal(b.t, tt.reserved, r.LastService() == "shop", "reserved")
				r.GivenBack = nil
				assert.True(b.t, r.Same(failed), "the rest of the record: %s", r.Encode())
				require.NoError(b.t, o.stop())
			})
		})
	}
}
