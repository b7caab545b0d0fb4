package lease

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

func (b *instance) drain(node string) {
	b.consul.Put("p/.drain/"+node, `{"at":"2026-11-22T05:11:37Z"}`, "")
}
func (b *instance) undrain(node string) { b.consul.Delete("p/.drain/" + node) }

func TestDrain(t *testing.T) {
	pair(t, ours, func(b, _ *instance, h, next *holdCall, _ *Hold) {
		began := time.Now()
		b.drain("h1")
		next.acquired()
		assert.Zero(t, time.Since(began))
		err := h.ends(Transferred)
		assert.ErrorContains(t, err, kv.ErrDrained.Error())

		// It stays a member, but it is no successor and takes no lock.
		h = b.hold()
		next.stops("stopped")
		require.NotEqual(t, Transferred, next.ended.Kind)
		synctest.Sleep(time.Minute)
		require.Empty(t, h.held)
		assert.Equal(t, kv.Rank{Priority: 100}, b.rank("h1"))

		b.undrain("h1")
		undrained := time.Now()
		h.acquired()
		assert.Zero(t, time.Since(undrained))
		h.stops("done")
	})
}

func TestDrainMovesNothingElse(t *testing.T) {
	pair(t, ours, func(b, o *instance, h, next *holdCall, _ *Hold) {
		other := testLock{Name: "10.77.0.101", Priority: 100}
		theirs := o.holdLock(other)
		theirs.acquired()
		standby := b.holdLock(other)
		synctest.Sleep(pruneDelay)
		before := b.consul.Get("p/10.77.0.101/.lock").ModifyIndex
		b.drain("h1")
		next.acquired()
		h.ends(Transferred)
		synctest.Sleep(time.Minute)
		b.undrain("h1")
		synctest.Sleep(time.Minute)
		assert.Equal(t, before, b.consul.Get("p/10.77.0.101/.lock").ModifyIndex)
		assert.Empty(t, next.lost, "the drained node takes nothing back")
		_ = standby.release("done")
		_ = theirs.release("done")
	})
}

func TestUndrainedNodePreempts(t *testing.T) {
	eager, second := ours, ours
	second.Priority, second.PreemptDelay = 200, 10*time.Second
	bubble(t, func(b *instance) {
		b.drain("h1")
		o := b.second()
		next := o.holdLock(second)
		next.acquired()
		h := b.holdLock(eager)
		synctest.Sleep(time.Minute)
		require.Empty(t, next.lost, "a drained node is not better placed")
		b.undrain("h1")
		began := time.Now()
		h.acquired()
		assert.Equal(t, second.PreemptDelay, time.Since(began))
		next.ends(Transferred)
		h.stops("done")
		require.NoError(t, o.stop())
	})
}

func TestDrainedNodeServesUntilASuccessorComes(t *testing.T) {
	bubble(t, func(b *instance) {
		h := b.hold()
		h.acquired()
		b.drain("h1")
		b.drain("h2")
		o := b.second()
		next := o.hold()
		synctest.Sleep(time.Minute)
		require.Empty(t, h.lost, "another drained node cannot take it")
		require.Empty(t, next.held)

		b.undrain("h2")
		began := time.Now()
		next.acquired()
		assert.Zero(t, time.Since(began))
		h.ends(Transferred)
		next.stops("done")
		require.NoError(t, o.stop())
	})
}

func TestAllMembersDrained(t *testing.T) {
	for name, order := range map[string][]string{"the owner first": {"h1", "h2"}, "the owner last": {"h2", "h1"}} {
		t.Run(name, func(t *testing.T) {
			pair(t, ours, func(b, _ *instance, h, next *holdCall, _ *Hold) {
				for _, node := range order {
					b.drain(node)
					synctest.Wait()
				}
				owner, other := h, next
				if order[0] == "h1" {
					h.ends(Transferred)
					owner, other = next, b.hold()
				}
				synctest.Sleep(time.Minute)
				require.Empty(t, owner.lost)
				owner.stops("stopped")
				synctest.Sleep(time.Minute)
				require.Empty(t, b.consul.Get(lockKey).Session, "it stays free")
				_ = other.release("done")
			})
		})
	}
}

func TestDrainOutlivesTheProcess(t *testing.T) {
	pair(t, ours, func(b, o *instance, h, next *holdCall, _ *Hold) {
		b.drain("h2")
		next.stops("stopped")
		require.NoError(t, o.stop())
		o2 := b.second()
		again := o2.hold()
		h.stops("stopped")
		require.NotEqual(t, Transferred, h.ended.Kind)
		synctest.Sleep(time.Minute)
		require.Empty(t, again.held)
		b.undrain("h2")
		again.acquired()
		again.stops("done")
		require.NoError(t, o2.stop())
	})
}

// A transfer that reaches a node which cannot take the lock goes back to its owner.
func TestDrainedNodeReturnsATransfer(t *testing.T) {
	pair(t, ours, func(b, o *instance, h, next *holdCall, _ *Hold) {
		b.drain("h1")
		next.acquired()
		h.ends(Transferred)
		h = b.hold()
		synctest.Wait()
		member := b.consul.Get("p/.members/h1").Session
		b.consul.Put(lockKey, `{"state":"handover","from":"h2","node":"h1","session":"`+member+`"}`, member)
		next.ends(Transferred)
		back := o.hold()
		got := back.acquired()
		assert.Equal(t, "h1", got.acquired.Previous.From)
		assert.True(t, got.acquired.Previous.Stopped())
		assert.Empty(t, got.acquired.Before, "it never left h2's hands")
		require.Empty(t, h.held)
		h.stops("done")
		back.stops("done")
	})
}

func TestDrainRetriesTheTransfer(t *testing.T) {
	pair(t, ours, func(b, _ *instance, h, next *holdCall, _ *Hold) {
		var tries atomic.Int32
		b.consul.On(simconsul.Only("/v1/txn", func(w http.ResponseWriter, r *http.Request) bool {
			if strings.Contains(body(r), `"Verb":"unlock"`) && tries.Add(1) == 1 {
				return simconsul.Answer(409, "application/json", `{"Errors":[{"OpIndex":1,"What":"no"}]}`)(w, r)
			}
			return false
		}))
		began := time.Now()
		b.drain("h1")
		next.acquired()
		assert.Equal(t, retryDelay, time.Since(began))
		assert.Equal(t, int32(2), tries.Load())
		h.ends(Transferred)
		b.consul.On(nil)
	})
}

func TestPinnedToADrainedNode(t *testing.T) {
	for _, node := range []string{"h1", "h2"} {
		t.Run(node, func(t *testing.T) {
			pair(t, ours, func(b, _ *instance, h, next *holdCall, _ *Hold) {
				b.drain(node)
				if node == "h1" {
					next.acquired()
					h.ends(Transferred)
					h, next = next, b.hold()
				}
				b.consul.Put(pinKey, node, "")
				synctest.Sleep(time.Minute)
				require.Empty(t, h.lost, "no member can take it")
				h.stops("stopped")
				synctest.Sleep(time.Minute)
				require.Empty(t, next.held)
				b.undrain(node)
				next.acquired()
				next.stops("done")
			})
		})
	}
}

func TestDrainedNodeKeepsAPinnedLock(t *testing.T) {
	pair(t, ours, func(b, _ *instance, h, next *holdCall, _ *Hold) {
		b.consul.Put(pinKey, "h1", "")
		b.drain("h1")
		synctest.Sleep(time.Minute)
		require.Empty(t, h.lost, "no other member may have it")
		b.consul.Delete(pinKey)
		next.acquired()
		h.ends(Transferred)
	})
}
