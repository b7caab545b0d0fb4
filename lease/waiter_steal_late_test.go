package lease

import (
	"context"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// Consul commits a steal although its connection breaks. The commit may also come long after the break.
func TestAStealWhoseAnswerIsLost(t *testing.T) {
	for name, late := range map[string]time.Duration{"at once": 0, "late": stealRetry / 2} {
		t.Run(name, func(t *testing.T) {
			trio(t, func(c *cluster) {
				arrive := c.h1.detain()
				began := time.Now()
				c.h2.finds(ours, "h1")
				synctest.Sleep(gather + late)
				require.Empty(t, c.owner.lost)
				arrive()
				got := c.second.acquired()
				assert.Equal(t, gather+late, time.Since(began))
				assert.Equal(t, "h1", got.TookFrom)
				assert.False(t, got.Answered)
				assert.Equal(t, []kv.Before{{Node: "h1", Owner: ours.Owner, TTL: "30s"}}, got.Before, "nobody unknown")
				assert.Equal(t, gather+late, got.Committed)
				c.owner.ends(Taken)
				synctest.Sleep(time.Minute)
				assert.Empty(t, c.second.lost)
				assert.Equal(t, "h1", c.h1.record().TookFrom)
				assert.Empty(t, c.h1.record().Before)
			})
		})
	}
}

// Consul commits a steal, but its answer hangs.
func TestAStealThatHangs(t *testing.T) {
	trio(t, func(c *cluster) {
		var taken atomic.Bool
		c.h1.consul.On(func(_ http.ResponseWriter, r *http.Request) bool {
			if unlocks(r) && !taken.Swap(true) {
				c.h1.consul.Serve(r)
				return c.h1.consul.OrHang(nil)(nil, nil)
			}
			return false
		})
		began := time.Now()
		c.h2.finds(ours, "h1")
		got := c.second.acquired()
		assert.Equal(t, gather+consul.TakeTry, time.Since(began))
		assert.False(t, got.Answered)
		assert.Len(t, got.Before, 1)
		c.owner.ends(Taken)
	})
}

// A restored snapshot shows our own record of a steal. It proves nothing about later owners, but still names the victim.
func TestAStealInARestoredSnapshot(t *testing.T) {
	trio(t, func(c *cluster) {
		c.h2.finds(ours, "h1")
		c.second.acquired()
		snapshot := c.h1.consul.Get(lockKey)
		c.owner.ends(Taken)
		c.h2.contenders[vip].Set(ours.Terms)
		c.h1.consul.Put("p/10.77.0.100/release", "h2", "")
		c.last.acquired()
		c.second.ends(Transferred)
		c.second = c.h2.holdLock(ours)
		c.h1.consul.Put(lockKey, string(snapshot.Value), snapshot.Session)
		c.last.ends(LockLost)
		got := c.second.acquired()
		assert.Equal(t, "h1", got.TookFrom)
		assert.False(t, got.Answered)
		assert.Contains(t, got.Before, kv.Before{}, "somebody unknown")
		synctest.Wait()
		assert.Equal(t, "h1", c.h1.record().TookFrom)
	})
}

// The key changes just before the steal arrives. The member reads the key again, and then steals the lock.
func TestAStealIsRefusedBecauseTheIndexMoved(t *testing.T) {
	trio(t, func(c *cluster) {
		victim := c.h1.session("h1")
		var refused atomic.Int32
		c.h1.consul.On(func(_ http.ResponseWriter, r *http.Request) bool {
			if unlocks(r) && refused.Add(1) <= 3 {
				record := c.h1.record()
				record.Version = fmt.Sprint(refused.Load())
				c.h1.consul.Put(lockKey, string(record.Encode()), victim)
			}
			return false
		})
		began := time.Now()
		c.h2.finds(ours, "h1")
		got := c.second.acquired()
		assert.Less(t, time.Since(began), 200*time.Millisecond)
		assert.True(t, got.Answered)
		assert.Equal(t, "3", got.Previous.Version)
		c.owner.ends(Taken)
	})
}

// While Consul refuses all requests, the steal is retried slowly. The retries end when the host answers again.
func TestAStealIsGivenUp(t *testing.T) {
	trio(t, func(c *cluster) {
		var tries atomic.Int32
		c.h1.consul.On(simconsul.Only("/v1/txn", func(w http.ResponseWriter, r *http.Request) bool {
			if !unlocks(r) {
				return false
			}
			tries.Add(1)
			return simconsul.Answer(500, "text/plain", "No cluster leader")(w, r)
		}))
		c.h2.finds(ours, "h1")
		synctest.Sleep(time.Second)
		assert.InDelta(t, 10, tries.Load(), 2)
		c.h2.contenders[vip].Set(ours.Terms)
		c.h1.consul.On(nil)
		synctest.Sleep(time.Minute)
		assert.Empty(t, c.owner.lost)
		c.owner.stops("done")
	})
}

// The dead host was Consul's leader, so requests hang in both slots for writes. The steal succeeds soon after the election.
func TestAStealDuringAnElection(t *testing.T) {
	const election = 2300 * time.Millisecond
	for name, fails := range map[string]func(*simconsul.Consul){
		"frozen": func(f *simconsul.Consul) { f.FreezeLeader(election, 5*time.Minute) },
		"killed": func(f *simconsul.Consul) { f.KillLeader(election) },
	} {
		t.Run(name, func(t *testing.T) {
			trio(t, func(c *cluster) {
				began := time.Now()
				fails(c.h1.consul)
				for i := range 2 {
					go func() { _, _ = c.h2.process.consul.Commit(context.Background(), consul.Set(fmt.Sprint("x/", i), nil)) }()
					synctest.Wait()
				}
				synctest.Sleep(200 * time.Millisecond)
				c.h2.finds(ours, "h1")
				c.second.acquired()
				took := time.Since(began)
				assert.Greater(t, took, election)
				assert.Less(t, took, election+consul.TakeTry+stealRetry)
				c.owner.ends(Taken)
			})
		})
	}
}
