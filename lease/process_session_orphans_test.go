package lease

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/lease/kv"
)

func TestOrphanedLockIsReleased(t *testing.T) {
	bubble(t, func(b *instance) {
		h := b.hold()
		h.acquired()
		session := b.consul.Get(lockKey).Session
		b.consul.Put("p/10.77.0.101/.lock", `{"state":"handover","from":"h2","node":"h1","mac":"02:00:00:00:00:02"}`, session)
		synctest.Sleep(3 * time.Second)
		p := b.consul.Get("p/10.77.0.101/.lock")
		assert.Empty(t, p.Session)
		r := kv.ParseRecord(p.Value)
		assert.Equal(t, kv.RecordHeld, r.State, "the previous owner may still serve")
		assert.Equal(t, "h2", r.Node)
		h.stops("done")
	})
}

// A reload wants an address again while the lock that was transferred for it is being released.
func TestAnOrphanThatIsWantedAgain(t *testing.T) {
	bubble(t, func(b *instance) {
		h := b.hold()
		h.acquired()
		b.consul.On(func(_ http.ResponseWriter, r *http.Request) bool {
			if unlocks(r) {
				time.Sleep(300 * time.Millisecond)
			}
			return false
		})
		session := b.consul.Get(lockKey).Session
		b.consul.Put("p/10.77.0.101/.lock", `{"state":"handover","from":"h2","node":"h1","mac":"02:00:00:00:00:02"}`, session)
		synctest.Sleep(orphanInterval + 100*time.Millisecond)
		again := ours
		again.Name = "10.77.0.101"
		next := b.holdLock(again)
		next.acquired()
		synctest.Sleep(10 * time.Second)
		assert.Empty(t, next.lost)
		b.consul.On(nil)
		next.stops("done")
		h.stops("done")
	})
}

// Thousands of orphans are one line of log.
func TestManyOrphansAreOneLine(t *testing.T) {
	var out syncBuffer
	bubbleLogging(t, hclog.New(&hclog.LoggerOptions{Output: &out}), func(b *instance) {
		h := b.hold()
		h.acquired()
		session := b.consul.Get(lockKey).Session
		for i := range 300 {
			b.consul.Put(fmt.Sprintf("p/10.78.%d.%d/.lock", i/256, i%256), "", session)
		}
		synctest.Sleep(3 * time.Second)
		assert.Empty(t, b.consul.Get("p/10.78.1.43/.lock").Session)
		h.stops("done")
	})
	assert.Equal(t, 1, strings.Count(out.String(), "releasing orphaned locks"), out.String())
	assert.Contains(t, out.String(), "locks=300")
}

// Where hosts die and others come under new names, their keys do not pile up.
func TestKeysOfFormerMembersAreRemoved(t *testing.T) {
	bubble(t, func(b *instance) {
		key := func(i int) string { return fmt.Sprintf("p/.members/spot-%d", i) }
		enroll := func(i int) (session string) {
			session = fmt.Sprint("session of ", i)
			b.consul.Begin(session, sessionName)
			b.consul.Put(key(i), fmt.Sprintf(`{"node":"spot-%d","vips":{}}`, i), session)
			return session
		}
		for i := range 200 {
			b.consul.Destroy(enroll(i))
		}
		enroll(200)
		late := enroll(201)
		h := b.hold()
		h.acquired()
		synctest.Sleep(formerRounds*formerRound - joinWaitLimit)
		assert.NotNil(t, b.consul.Get(key(0)), "it may be starting again")
		b.consul.Destroy(late)
		synctest.Sleep(formerRound + 2*joinWaitLimit)
		assert.NotNil(t, b.consul.Get(key(201)), "it may have lost Consul only for a moment")
		for i := range 200 {
			assert.Nil(t, b.consul.Get(key(i)))
		}
		assert.NotNil(t, b.consul.Get(key(200)), "it lives")
		h.stops("done")
	})
}

func TestWhatDelaysForgettingAMember(t *testing.T) {
	for name, event := range map[string]func(*instance){
		"it is heard": func(b *instance) { b.process.Heard("spot") },
		"an outage": func(b *instance) {
			b.answerAll(http.StatusInternalServerError)
			synctest.Sleep(5 * time.Second)
			b.consul.On(nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(b *instance) {
				formerAfter := func(d time.Duration) map[string]kv.Former {
					synctest.Sleep(d)
					s, _ := b.process.State()
					return s.Former
				}
				b.consul.Put("p/.members/spot", `{}`, "")
				synctest.Sleep(formerRounds / 2 * formerRound)
				b.consul.Delete("p/.members/spot") // as an older member does
				event(b)
				assert.Contains(t, formerAfter((formerRounds-1)*formerRound), "spot")
				assert.Empty(t, formerAfter(3*formerRound))
			})
		})
	}
}

func TestAFormerMemberIsLeftToItsSegment(t *testing.T) {
	with := func(lock string) kv.Member { return kv.Member{VIPs: map[string]kv.Rank{lock: {Priority: 100}}} }
	s := &kv.State{Members: map[string]kv.Member{"h1": with("a"), "h2": with("b")}}
	assert.True(t, wouldHear(s, "h1", with("a")))
	assert.False(t, wouldHear(s, "h1", with("b")))
	assert.True(t, wouldHear(s, "h1", with("c")), "nobody is left there")
}

func TestALockThatWasGivenAwayIsNoOrphan(t *testing.T) {
	all := contenders{orphans: map[string]bool{}}
	all.endOrphan("a", writeID{index: 8})
	assert.False(t, all.beginOrphan(&kv.State{Index: 7}, "a"), "this State does not show the release")
	assert.True(t, all.beginOrphan(&kv.State{Index: 8}, "a"))
}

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
