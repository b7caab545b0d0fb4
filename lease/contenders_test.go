package lease

import (
	"context"
	"encoding/base64"
	"errors"
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/lease/kv"
)

func TestOnlyAReplacementLearnsTheOwnersOfAClosedContender(t *testing.T) {
	var m ownerMemory
	held := kv.Record{State: kv.RecordHeld, Node: "h2", Silent: []kv.Before{{Node: "h3"}}}
	m.put("a", held, 0)
	m.put("b", held, 0)
	assert.Empty(t, m.take("c", 0), "another lock")
	assert.Equal(t, []kv.Before{{Node: "h2"}, {Node: "h3"}}, m.take("a", ownerMemoryLasts-1))
	assert.Empty(t, m.take("b", ownerMemoryLasts), "too late")

	m.put("c", held, ownerMemoryLasts)
	assert.Empty(t, m.take("b", ownerMemoryLasts), "a later Close revives nothing")
}

func TestPenalty(t *testing.T) {
	var s penalty
	left, ended := s.left(0)
	assert.Zero(t, left)
	assert.False(t, ended)
	now := time.Hour
	for _, want := range []time.Duration{10 * time.Second, 20 * time.Second, 40 * time.Second, 80 * time.Second, 160 * time.Second, 320 * time.Second, 10 * time.Minute, 10 * time.Minute} {
		assert.True(t, s.begin(now))
		now += want / 2
		assert.False(t, s.begin(now), "another lock of the same loss")
		left, ended = s.left(now)
		assert.Equal(t, want, left)
		assert.False(t, ended)
		now += want
		left, ended = s.left(now)
		assert.Zero(t, left)
		assert.True(t, ended)
		_, ended = s.left(now)
		assert.False(t, ended, "once")
		now += penaltyReset - time.Second
	}
	now += time.Second
	assert.True(t, s.begin(now))
	assert.Equal(t, firstPenalty, s.length, "ten calm minutes have passed")
}

// The record shows the owner that a member has stolen its lock, even if that member has released the lock since.
func TestAStolenLockDoesNotCountAsLost(t *testing.T) {
	for name, by := range map[string]string{"held": "other", "left": ""} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(b *instance) {
				h := b.hold()
				h.acquired()
				session := b.consul.Get(lockKey).Session
				b.takenBy(by)
				err := h.ends(Taken)
				require.NotErrorIs(t, err, ErrLockLost)
				require.EqualError(t, err, "taken over by h2: this host did not answer on the wire")
				assert.Contains(t, b.consul.Sessions(), session, "it is not asked about")
				h = b.hold()
				synctest.Wait()
				assert.Equal(t, kv.Rank{Priority: 100, Last: true}, b.rank("h1"))
				synctest.Sleep(firstPenalty)
				assert.Equal(t, kv.Rank{Priority: 100}, b.rank("h1"))
				h.cancel(nil)
				<-h.result
			})
		})
	}
}

// takenBy has h2 steal the lock. It leaves the given session on the key, or none if that is empty.
func (b *instance) takenBy(session string) {
	const record = `{"state":"held","node":"h2","session":"other","reason":"host-dead","took_from":"h1"}`
	if session != "" {
		b.consul.Put(lockKey, record, session)
		return
	}
	own := b.consul.Get(lockKey).Session
	require.NoError(b.t, b.consul.Release(lockKey, record, own))
}

// A host that is paused twice loses two locks, and can be a successor as soon as it is back.
func TestTakenTwice(t *testing.T) {
	other := ours
	other.Name = "10.77.0.101"
	bubble(t, func(b *instance) {
		first, second := b.holdLock(ours), b.holdLock(other)
		first.acquired()
		second.acquired()
		o := b.second()
		next, alsoNext := o.holdLock(ours), o.holdLock(other)
		synctest.Sleep(5 * time.Second)
		o.finds(ours, "h1")
		next.acquired()
		first.ends(Taken)
		first = b.holdLock(ours)
		synctest.Sleep(time.Second)
		o.finds(other, "h1")
		alsoNext.acquired()
		second.ends(Taken)
		second = b.holdLock(other)
		o.contenders[other.Name].Set(other.Terms) // which answers again
		broken := ours
		broken.Unfit = errors.New("no disk")
		o.contenders[vip].Set(broken.Terms)
		began := time.Now()
		first.acquired()
		assert.Less(t, time.Since(began), time.Second)
		next.ends(Transferred)
		first.stops("done")
		alsoNext.stops("done")
		second.stops("done")
		require.NoError(t, o.stop())
	})
}

// A stolen lock cannot be stolen again at once, for example by a host that hears nobody.
func TestAStolenLockIsNotStolenAgainAtOnce(t *testing.T) {
	trio(t, func(c *cluster) {
		began := time.Now()
		c.h2.finds(ours, "h1")
		c.second.acquired()
		c.owner.ends(Taken)
		c.h3.finds(lesser, "h2")
		got := c.last.acquired()
		assert.Equal(t, stealHoldOff+2*gather, time.Since(began), "from when h3 saw the record")
		assert.Equal(t, "h2", got.acquired.TookFrom)
		c.second.ends(Taken)
		c.second = c.h2.holdLock(ours)
		again := c.h1.hold()
		synctest.Sleep(time.Minute)
		require.Empty(t, c.last.lost)
		_ = again.release("done")
	})
}

// unlocked counts the transactions with an unlock from now on.
func (b *instance) unlocked() func() int32 {
	var n atomic.Int32
	b.consul.On(func(_ http.ResponseWriter, r *http.Request) bool {
		if r.Method == http.MethodPut && unlocks(r) {
			n.Add(1)
		}
		return false
	})
	return n.Load
}

// A victim ranks last and leaves a steal to the others, but it is a member and may be the successor.
func TestTheVictimOfAStealRanksLast(t *testing.T) {
	var out syncBuffer
	trioLogging(t, hclog.New(&hclog.LoggerOptions{Output: &out}), func(c *cluster) {
		began := time.Now()
		c.h2.finds(ours, "h1")
		c.second.acquired()
		c.owner.ends(Taken)
		c.owner = c.h1.hold()
		synctest.Wait()
		assert.Equal(t, kv.Rank{Priority: 100, Last: true}, c.h1.rank("h1"))
		assert.Equal(t, 1, strings.Count(out.String(), "ranking last"))

		c.h1.finds(ours, "h2")
		unlocked := c.h1.unlocked()
		synctest.Sleep(9 * time.Second)
		assert.Zero(t, unlocked(), "it makes no takes")
		assert.Empty(t, c.second.lost)
		c.h1.contenders[vip].Set(ours.Terms)

		// h3 is better placed than the victim, whatever their priorities.
		c.second.stops("stopped")
		c.last.acquired()
		assert.Less(t, time.Since(began), 10*time.Second)
		c.second = c.h2.holdLock(ours)
		_ = c.second.release("done")
		// The victim is the only candidate.
		c.last.stops("stopped")
		c.owner.acquired()
		assert.Equal(t, kv.Rank{Priority: 100, Last: true}, c.h1.rank("h1"))
		c.last = c.h3.holdLock(lesser)

		synctest.Sleep(time.Until(began.Add(10*time.Second + gather)))
		assert.Equal(t, kv.Rank{Priority: 100}, c.h1.rank("h1"))
		assert.Equal(t, 1, strings.Count(out.String(), "ranking by priority again"))
		_ = c.owner.release("done")
	})
}

// A victim steals during its penalty if it is the only candidate, and else only if it ranks first again.
func TestAVictimSteals(t *testing.T) {
	for alone, after := range map[bool]time.Duration{true: stealHoldOff, false: firstPenalty} {
		trio(t, func(c *cluster) {
			began := time.Now()
			if alone {
				c.h1.drain("h3")
			}
			c.h2.finds(ours, "h1")
			c.second.acquired()
			c.owner.ends(Taken)
			c.owner = c.h1.hold()
			synctest.Wait()
			c.h1.finds(ours, "h2")
			got := c.owner.acquired()
			assert.Equal(t, "h2", got.acquired.TookFrom)
			assert.GreaterOrEqual(t, time.Since(began), after)
			assert.Less(t, time.Since(began), after+time.Second)
			c.second.ends(Taken)
			c.second = c.h2.holdLock(ours)
			_ = c.owner.release("done")
		})
	}
}

// A link that fails under an owner begins a penalty, and each further failure prolongs it. A standby's link begins none.
func TestAFlappingLinkRanksLast(t *testing.T) {
	trio(t, func(c *cluster) {
		down := ours
		down.LinkDown = true
		flap := func(b *instance) {
			b.contenders[vip].Set(down.Terms)
			synctest.Sleep(time.Second)
			b.contenders[vip].Set(ours.Terms)
		}
		flap(c.h2)
		assert.Equal(t, kv.Rank{Priority: 100}, c.h1.rank("h2"))
		flap(c.h1)
		c.owner.stops("the link is down")
		c.second.acquired()
		c.owner = c.h1.hold()
		for range 5 {
			synctest.Sleep(firstPenalty / 2)
			assert.Equal(t, kv.Rank{Priority: 100, Last: true}, c.h1.rank("h1"))
			flap(c.h1)
		}
		synctest.Sleep(firstPenalty)
		assert.Equal(t, kv.Rank{Priority: 100}, c.h1.rank("h1"))
		_ = c.owner.release("done")
	})
}

func TestAFlappingServiceRanksLast(t *testing.T) {
	trio(t, func(c *cluster) {
		flapping := ours
		flapping.Flapping = true
		c.h1.contenders[vip].Set(flapping.Terms)
		synctest.Sleep(time.Second)
		assert.Equal(t, kv.Rank{Priority: 100, Last: true}, c.h2.rank("h1"))
		c.h1.contenders[vip].Set(ours.Terms)
		synctest.Sleep(time.Second)
		assert.Equal(t, kv.Rank{Priority: 100}, c.h2.rank("h1"))
	})
}

func TestTakenSighting(t *testing.T) {
	first, second := time.Unix(1, 0), time.Unix(2, 0)
	taken := func(session string, since *time.Time) kv.Record {
		return kv.Record{State: kv.RecordHeld, Session: session, Since: since, TookFrom: "h1"}
	}
	var s stealSighting
	assert.Zero(t, s.see(kv.Record{State: kv.RecordHeld, Session: "s2"}, time.Hour))
	assert.Equal(t, stealHoldOff, s.see(taken("s2", &first), time.Hour))
	bound := taken("s2", &first)
	bound.Version = "written again"
	assert.Equal(t, stealHoldOff-time.Second, s.see(bound, time.Hour+time.Second))
	assert.Negative(t, s.see(bound, 2*time.Hour))
	assert.Equal(t, stealHoldOff, s.see(taken("s2", &second), 2*time.Hour), "once more")
	assert.Equal(t, stealHoldOff, s.see(taken("s3", &second), 2*time.Hour))
	assert.Equal(t, stealHoldOff, s.see(taken("s4", nil), 2*time.Hour))
}

var writtenValue = regexp.MustCompile(`"Value":"([^"]*)"`)

// A lock is stolen just as its owner gives it up because its link is down. That owner learns only from the next record that
// it counts as dead, and then shows that it is alive.
func TestAVictimThatHadGivenUp(t *testing.T) {
	bubble(t, func(b *instance) {
		fail, result := make(chan error), make(chan End, 1)
		go func() {
			result <- b.run(ours, func(_ context.Context, h *Hold) Result { h.Bound(0); return Result{Reason: <-fail} })
		}()
		synctest.Sleep(5 * time.Second)
		o := b.second()
		next := o.holdLock(ours)
		synctest.Sleep(5 * time.Second)
		b.consul.On(func(_ http.ResponseWriter, r *http.Request) bool {
			if unlocks(r) {
				record, _ := base64.StdEncoding.DecodeString(writtenValue.FindStringSubmatch(body(r))[1])
				if !strings.Contains(string(record), "took_from") {
					panic(http.ErrAbortHandler) // what h1 writes is lost
				}
			}
			return false
		})
		fail <- errors.New("the link is down")
		o.finds(ours, "h1")
		next.acquired()
		b.consul.On(nil)
		<-result
		h := b.hold()
		synctest.Sleep(time.Minute)
		s, _ := b.process.State()
		_, ok := s.Successor(vip, "h2")
		assert.True(t, ok)
		next.stops("done")
		_ = h.release("done")
		require.NoError(t, o.stop())
	})
}

// Otherwise preempt would return the other addresses to a host with a flapping cable.
func TestPenaltySparesOnlyAGroupUntilTheNextFailure(t *testing.T) {
	var s penalty
	ranksLast := func(name string) bool {
		m := kv.Member{VIPs: map[string]kv.Rank{"inner": {Priority: 1}, "web": {Priority: 1}}, Groups: map[string][]string{"router": {"inner", "ineligible"}}}
		s.applyTo(m)
		assert.NotContains(t, m.VIPs, "ineligible")
		return m.VIPs[name].Last
	}
	s.begin(0)
	s.spared = []string{"router"}
	assert.False(t, ranksLast("inner"))
	assert.True(t, ranksLast("web"))
	s.begin(time.Second)
	assert.True(t, ranksLast("inner"))
}
