package lease

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// Tests of what a lock's records say about previous owners.

const dead = `{"state":"held","node":"h9","mac":"02:00:00:00:00:09","ttl":"15s"}`

func TestARecordNamesTheOwnersBeforeUntilTheAddressIsBound(t *testing.T) {
	bubble(t, func(b *instance) {
		b.consul.Put(lockKey, dead, "")
		before := []kv.Before{{Node: "h9", MAC: "02:00:00:00:00:09", TTL: "15s"}}
		bind := make(chan struct{})
		go b.run(ours, func(_ context.Context, h *Hold) Result {
			assert.Equal(t, before, h.acquired.Before)
			<-bind
			h.Bound(0)
			<-bind
			return Result{}
		})
		synctest.Sleep(5 * time.Second)
		assert.Equal(t, before, b.record().Before)
		bind <- struct{}{}
		synctest.Sleep(pruneDelay - 1)
		assert.Equal(t, before, b.record().Before)
		synctest.Sleep(time.Nanosecond)
		assert.Empty(t, b.record().Before)
		assert.Equal(t, "h1", b.record().Node)
		bind <- struct{}{}
		synctest.Wait()
	})
}

// With bind = false the owner runs no proof. So another kernel may have the address, whatever the previous record said.
func TestAnOwnerThatDoesNotBindProvesNoRelease(t *testing.T) {
	for name, transferred := range map[string]bool{"released": false, "transferred": true} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(b *instance) {
				unbound := ours
				unbound.Unbound = true
				h := b.holdLock(unbound)
				h.acquired()
				synctest.Sleep(5 * time.Second)
				assert.Empty(t, b.record().Before, "nothing is in progress")
				if !transferred {
					h.stops("done")
					assert.Equal(t, []kv.Before{{}}, b.record().MayAnswer(), "somebody unknown")
					return
				}
				o := b.second()
				next := o.holdLock(ours)
				synctest.Sleep(5 * time.Second)
				h.stops("done")
				assert.Contains(t, next.acquired().acquired.Before, kv.Before{}, "somebody unknown")
				next.stops("done")
				require.NoError(t, o.stop())
			})
		})
	}
}

// If an owner dies before it has bound the address, its successor must probe both that owner and the one before.
func TestTheOwnersBeforeAreNotForgotten(t *testing.T) {
	bubble(t, func(b *instance) {
		b.consul.Put(lockKey, dead, "")
		running, ended := b.holdUnserved()
		<-running
		o := b.second()
		next := o.hold()
		b.consul.Destroy(b.consul.Get(lockKey).Session)
		require.Equal(t, SessionLost, (<-ended).Kind)
		got := next.acquired()
		var nodes []string
		for _, before := range got.acquired.Before {
			nodes = append(nodes, before.Node)
		}
		assert.Equal(t, []string{"h1", "h9"}, nodes)
		next.stops("done")
		require.NoError(t, o.stop())
	})
}

// If a lock already has our session but was not transferred, the hold begins with a write. That keeps a delayed release from
// unlocking it.
func TestAHoldBeginsWithAWrite(t *testing.T) {
	bubble(t, func(b *instance) {
		arrive := b.detain()
		h := b.hold()
		h.acquired()
		h.stops("stopped")
		left := b.consul.Get(lockKey)
		require.NotEmpty(t, left.Session, "the release is still under way")
		h = b.hold()
		h.acquired()
		assert.Greater(t, b.consul.Get(lockKey).ModifyIndex, left.ModifyIndex)
		arrive()
		synctest.Sleep(time.Minute)
		assert.NotEmpty(t, b.consul.Get(lockKey).Session)
		assert.Empty(t, h.lost)
		h.stops("done")
	})
}

// After a transfer, the hold does not wait for its first write. That write is retried until it succeeds, and later writes
// are conditional on it.
func TestTheFirstWriteAfterATransfer(t *testing.T) {
	pair(t, ours, func(b, o *instance, h, next *holdCall, _ *Hold) {
		b.consul.On(simconsul.Only("/v1/txn", func(w http.ResponseWriter, r *http.Request) bool {
			if strings.Contains(body(r), "unlock") {
				return false
			}
			return simconsul.Answer(500, "text/plain", "No cluster leader")(w, r)
		}))
		h.stops("stopped")
		next.acquired()
		assert.Equal(t, kv.RecordHandover, b.record().State)
		b.consul.On(nil)
		synctest.Sleep(10 * time.Second)
		assert.Equal(t, kv.RecordHeld, b.record().State)
		assert.Equal(t, "h2", b.record().Node)
		assert.Empty(t, next.lost)
	})
}

// give transfers h1's lock to h2, and adds these fields to the record.
func (b *instance) give(more string) {
	member := b.consul.Get("p/.members/h2").Session
	b.consul.Put(lockKey, `{"state":"handover","from":"h1","node":"h2","mac":"02:00:00:00:00:01","session":"`+member+`"`+more+`}`, member)
}

func TestATransferToAnIneligibleMember(t *testing.T) {
	down := ours
	down.Ineligible = errors.New("the link is down")
	for name, test := range map[string]struct {
		more string // of the handover's record
		owner,
		from string
	}{
		"goes back to the owner, which still serves":       {``, "h1", "h2"},
		"goes to another member, if the owner has stopped": {`,"at":"2026-11-22T05:11:37Z"`, "another", "h1"},
		"is released, if it was forwarded before":          {`,"hops":1`, "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			pair(t, ours, func(b, o *instance, h, next *holdCall, _ *Hold) {
				third := b.node("h3")
				last := third.hold()
				synctest.Sleep(5 * time.Second)
				o.contenders[vip].Set(down.Terms)
				b.give(`,"nonce":"0123456789ab"` + test.more)
				end := <-h.result // h1 may see the transfer, or only what came after it
				require.Contains(t, []EndKind{Transferred, LockLost}, end.Kind)
				back := b.hold()
				synctest.Wait()
				assert.Empty(t, next.held)
				var got *Hold
				switch test.owner {
				case "h1":
					got = back.acquired()
					assert.Equal(t, 1, got.acquired.Previous.Hops)
					assert.Empty(t, got.acquired.Previous.Nonce, "there is nobody to speak to")
				case "another":
					select {
					case got = <-last.held:
					case got = <-back.held:
					}
					assert.Equal(t, 1, got.acquired.Previous.Hops)
					assert.Equal(t, "0123456789ab", got.acquired.Previous.Nonce, "the owner knows no other")
					assert.True(t, got.acquired.Previous.Stopped())
				default:
					select {
					case got = <-last.held:
					case got = <-back.held:
					}
					assert.Equal(t, kv.RecordHeld, got.acquired.Previous.State)
					assert.Equal(t, "h1", got.acquired.Before[0].Node, "h1 may still serve")
				}
				assert.Equal(t, test.from, got.acquired.Previous.From)
				_ = last.release("done")
				_ = back.release("done")
				require.NoError(t, third.stop())
			})
		})
	}
}

// A restored snapshot may show the record of our last hold under our session
// again, although another owner has bound the address since.
func TestOurOwnRecordProvesNothing(t *testing.T) {
	pair(t, ours, func(b, _ *instance, h, next *holdCall, _ *Hold) {
		synctest.Wait()
		snapshot := b.consul.Get(lockKey)
		b.consul.Put("p/10.77.0.100/release", "h1", "")
		next.acquired()
		h.ends(Transferred)
		b.consul.Put(lockKey, string(snapshot.Value), snapshot.Session)
		next.ends(LockLost)
		h = b.hold()
		assert.Contains(t, h.acquired().acquired.Before, kv.Before{}, "somebody unknown")
		h.stops("done")
	})
}

// After a key is deleted, the previous owners are those of its last record, and any member that may have had the lock since.
func TestPreviousOwnersOfADeletedKey(t *testing.T) {
	trio(t, func(c *cluster) {
		c.h1.consul.Delete(lockKey)
		got := c.second.acquired()
		assert.Equal(t, []kv.Before{{Node: "h1", Owner: ours.Owner, TTL: "30s"}, {Node: "h3", TTL: "30s"}}, got.acquired.Before)
		assert.Equal(t, LockLost, (<-c.owner.result).Kind)
	})
}

// The record of an owner tells from whom it has the lock, and why.
func TestTheRecordTellsOfTheMove(t *testing.T) {
	pair(t, ours, func(b, o *instance, h, next *holdCall, _ *Hold) {
		synctest.Sleep(pruneDelay)
		require.Nil(t, b.record().Moved, "there was no owner before the first")
		h.stops("stopped by a test")
		next.acquired()
		synctest.Sleep(pruneDelay)
		require.Equal(t, &kv.Moved{From: "h1", Reason: "stopped by a test"}, b.record().Moved)
		require.Equal(t, "h2", b.record().Node)
	})
}

// Otherwise the dead host would be a successor again, for all locks.
func TestAStealThatEndsUnservedStillMarksTheDeadHost(t *testing.T) {
	mark := &kv.Unheard{Node: "h9", Member: 7}
	r := records{hold: &Hold{acquired: Acquisition{Previous: kv.ParseRecord([]byte(dead))}}, current: kv.Record{Unheard: mark}}
	final := r.final(errors.New("stopped"), Result{})
	assert.Equal(t, "h9", final.Node)
	assert.Equal(t, mark, final.Unheard)
}

// Along any chain of records, no host that may have the address is forgotten before a proof of
// its release or the end of its lifetime.
func TestNoPreviousOwnerIsForgotten(t *testing.T) {
	for seed := range uint64(20) {
		c := &chain{t: t, seed: seed, random: rand.New(rand.NewPCG(seed, 0)), kernels: map[string]time.Duration{}}
		for range 40 {
			c.hold()
		}
	}
}

// lifetime is how long a kernel keeps an address that nobody refreshes.
const lifetime = 10 * time.Second

var chainNodes = []string{"h1", "h2", "h3", "h4", "h5", "h6"}

// chain passes one lock from node to node at random, by the functions that make the real records.
// It plays Consul, the kernels and the agent.
type chain struct {
	t      *testing.T
	seed   uint64
	random *rand.Rand
	steps  []string

	now     time.Duration
	kernels map[string]time.Duration // by node: until when it has the address
	record  kv.Record                // the last one that was written
	index   uint64                   // of the key
	locked  bool                     // the successor that the record names has its session on the key
}

func (c *chain) oneIn(n int) bool { return c.random.IntN(n) == 0 }

// other draws a node that is not this one.
func (c *chain) other(node string) kv.Candidate {
	others := slices.DeleteFunc(slices.Clone(chainNodes), func(n string) bool { return n == node })
	node = others[c.random.IntN(len(others))]
	return kv.Candidate{Node: node, Session: node}
}

// write stores a record as Consul does.
func (c *chain) write(step string, r kv.Record) {
	value := r.Encode()
	c.record, c.index = kv.ParseRecord(value), c.index+1
	c.locked = r.State == kv.RecordHandover
	c.steps = append(c.steps, fmt.Sprintf("%s %s: %s", c.now, step, value))
}

// contender returns a process on node that has seen the last record.
func (c *chain) contender(node string) *waiter {
	k := New(Config{SessionTTL: ttl, Logger: hclog.NewNullLogger(), Now: func() time.Duration { return c.now }})
	k.contact.setNode(node)
	w := &waiter{Contender: k.Contend(testLock{Name: vip, Owner: kv.Owner{MAC: node}}.parts())}
	w.remember(kv.Lock{Record: c.record, Index: c.index})
	return w
}

// members is a State in which two nodes contend for the lock.
func (c *chain) members() *kv.State {
	var pairs api.KVPairs
	for range 2 {
		node := c.other("").Node
		member := kv.Member{Node: node, VIPs: map[string]kv.Rank{vip: {Priority: 100}}}
		pairs = append(pairs, &api.KVPair{Key: "p/.members/" + node, Value: member.Encode(), Session: node})
	}
	return kv.Next(nil, kv.NewKeys("p"), kv.List{Pairs: pairs, Index: c.index})
}

// acquire returns the next hold: that of the successor, or of any node if the lock is free.
func (c *chain) acquire() *maintainer {
	v := c.members()
	if c.locked && c.oneIn(3) {
		forwarded, _ := c.contender(c.record.Node).forwardTo(v, c.record, assert.AnError)
		c.write("forwarded", forwarded)
	}
	w, previous := c.contender(c.record.Node), c.record
	if !c.locked || c.oneIn(4) {
		w = c.contender(c.other("").Node)
		l := kv.Lock{Record: c.record, Index: c.index}
		if c.oneIn(5) {
			l = kv.Lock{Index: c.index * uint64(c.random.IntN(2))} // deleted or overwritten
		}
		w.remember(l)
		previous = w.assumedRecord(v, l)
	}
	c.locked = false
	lock, _ := w.terms.Get()
	return w.newHold(observed{State: v}, newSession(w.process.Node(), ttl, c.now), previous, lock)
}

// hold runs one hold, which may end at any of its steps.
func (c *chain) hold() {
	t := c.acquire()
	h, r := t.hold, &t.records
	c.check(h)
	if h.acquired.Previous.State != kv.RecordHandover || !c.oneIn(3) { // a successor writes its record later
		c.write("acquired", r.current)
	}
	if !c.oneIn(3) {
		c.bind(h, r)
	}
	node, result := h.process.Node(), Result{Unclean: c.oneIn(4)}
	switch end := c.random.IntN(6); {
	case end == 0: // the process or its host dies
		return
	case end <= 2 && h.isBound():
		c.write("handed over", r.handover(c.other(node), assert.AnError))
		return
	case end == 3 && h.isBound():
		delete(c.kernels, node)
		c.write("transferred", r.afterUnbind(c.other(node), assert.AnError))
		return
	case end == 4:
		result.Contested = &kv.Contested{MAC: stranger}
	}
	if h.isBound() && !result.Unclean {
		delete(c.kernels, node)
	}
	c.write("released", r.final(assert.AnError, result))
}

// bind does what the agent does. Each owner that is probed either proves its release or is silent.
func (c *chain) bind(h *Hold, r *records) {
	silent := slices.Clone(h.acquired.Previous.Silent)
	for _, b := range h.acquired.Before {
		if b.Node == "" || c.oneIn(2) {
			silent = append(silent, b)
		} else {
			delete(c.kernels, b.Node)
		}
	}
	h.Silent(silent, lifetime)
	h.Bound(0)
	for range c.random.IntN(3) {
		c.now += time.Duration(c.random.Int64N(int64(lifetime / 2)))
		r.current = r.updated(r.current.Owner)
		c.write("rewritten", r.current)
	}
	c.kernels[h.process.Node()] = c.now + lifetime
}

// check requires that a new owner knows of every other host that may have the address. It must
// probe them unless the address comes from an owner that has not released the lock.
func (c *chain) check(h *Hold) {
	known := h.acquired.Before
	if h.acquired.Previous.State == kv.RecordHandover || h.acquired.Previous.State == kv.RecordHeld {
		known = slices.Concat(known, h.acquired.Previous.Silent)
	}
	delete(c.kernels, h.process.Node()) // an owner removes its own leftover
	for node, until := range c.kernels {
		if c.now < until && !slices.ContainsFunc(known, func(b kv.Before) bool { return b.Node == node }) {
			require.FailNow(c.t, "a previous owner is forgotten", "seed %d: %s does not know of %s after\n%s",
				c.seed, h.process.Node(), node, strings.Join(c.steps, "\n"))
		}
	}
}
