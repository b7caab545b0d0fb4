package lease

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/lib/clock"
	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

func keptLock() testLock {
	lock := ours
	lock.Keep = true
	return lock
}

// answerAll has Consul answer each request with a status; 0 ends that.
func (b *instance) answerAll(status int) {
	b.consul.On(func(w http.ResponseWriter, _ *http.Request) bool {
		if status != 0 {
			http.Error(w, "by a test", status)
		}
		return status != 0
	})
}

// hangBelow has Consul answer no request whose path has a prefix.
func (b *instance) hangBelow(prefix string) {
	b.consul.On(func(_ http.ResponseWriter, r *http.Request) bool {
		hangs := strings.HasPrefix(r.URL.Path, prefix)
		if hangs {
			<-r.Context().Done()
		}
		return hangs
	})
}

func TestUnanswered(t *testing.T) {
	for err, want := range map[error]bool{
		nil:                              false,
		consul.ErrNoSession:              false,
		context.Canceled:                 false,
		api.StatusError{Code: 403}:       false,
		api.StatusError{Code: 429}:       true,
		api.StatusError{Code: 500}:       true,
		context.DeadlineExceeded:         true,
		errors.New("connection refused"): true,
	} {
		assert.Equal(t, want, unanswered(err), "%v", err)
	}
}

func TestTheEndOfAHoldSaysWhetherConsulAnswered(t *testing.T) {
	destroy := func(b *instance) { b.consul.Destroy(b.record().Session) }
	brief := func(b *instance) {
		b.answerAll(http.StatusInternalServerError)
		synctest.Sleep(10 * time.Second)
		b.answerAll(0)
	}
	for name, test := range map[string]struct {
		fault  func(b *instance)
		outage bool
	}{
		"no leader":         {func(b *instance) { b.answerAll(http.StatusInternalServerError) }, true},
		"permission denied": {func(b *instance) { b.answerAll(http.StatusForbidden) }, false},
		"session destroyed": {destroy, false},
		"session gone after a short outage": {func(b *instance) {
			brief(b)
			destroy(b)
		}, true},
		"session destroyed long after an outage": {func(b *instance) {
			brief(b)
			synctest.Sleep(outageGrace)
			destroy(b)
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(b *instance) {
				h := b.holdLock(keptLock())
				h.acquired()
				test.fault(b)
				end := receive(t, h.result, "the end of the hold")
				assert.Equal(t, SessionLost, end.Kind)
				assert.Equal(t, test.outage, end.Outage)
				assert.Equal(t, test.outage, h.ended.Outage, "as the function saw it")
				b.answerAll(0)
			})
		})
	}
}

func TestKeepsFollowsTheCommittedRecord(t *testing.T) {
	bubble(t, func(b *instance) {
		h := b.hold()
		held := h.acquired()
		require.Empty(t, held.Keeps())

		b.answerAll(http.StatusInternalServerError)
		b.contender(keptLock())
		synctest.Sleep(3 * time.Second)
		require.Empty(t, held.Keeps(), "no other host knows of it")

		old, _ := b.process.State()
		b.answerAll(0)
		synctest.Sleep(10 * time.Second)
		require.NotEmpty(t, held.Keeps())
		current, _ := b.process.State()
		require.True(t, held.ShowsKeeps(current))
		require.False(t, held.ShowsKeeps(old))
		require.Equal(t, b.record().Keep, held.Keeps())

		b.contender(ours)
		synctest.Sleep(time.Second)
		require.Empty(t, b.record().Keep)
		h.stops("done")
	})
}

// After an outage the keeper has its lock again, although it is drained and another member is back seconds earlier.
func TestAKeeperResumes(t *testing.T) {
	for _, returns := range []bool{true, false} {
		pair(t, keptLock(), func(b, _ *instance, h, next *holdCall, held *Hold) {
			lock := keptLock()
			lock.Keeping = held.Keeps()
			b.answerAll(http.StatusInternalServerError)
			_ = h.ends(SessionLost)
			b.answerAll(0)
			synctest.Sleep(9 * time.Second)
			require.Empty(t, b.consul.Get(lockKey).Session)
			if !returns {
				assert.Equal(t, lock.Keeping, next.acquired().acquired.Before[0].Keep)
				return
			}
			b.consul.Put("p/.drain/h1", "", "")
			again := b.holdLock(lock)
			assert.Equal(t, lock.Keeping, again.acquired().acquired.Previous.Keep)
			_ = again.ends(Transferred)
		})
	}
}

func TestASilentKeeperIsNamedUntilItRejoins(t *testing.T) {
	bubble(t, func(b *instance) {
		b.consul.Put(lockKey, `{"state":"held","node":"h2","keep":"0102030405ff","before":[{"node":"h3"}]}`, "")
		served, ended := b.holdBy(func(h *Hold) {
			h.Silent(h.acquired.Before, 5*time.Second)
			h.Bound(0)
		}, Result{})
		<-served
		synctest.Sleep(10 * time.Minute)
		assert.Equal(t, []kv.Before{{Node: "h2", Keep: "0102030405ff", Lapsed: true}}, b.record().Silent)

		b.consul.Begin("s2", sessionName)
		b.consul.Put("p/.members/h2", string(kv.Member{Node: "h2", Session: "s2"}.Encode()), "s2")
		synctest.Sleep(time.Second)
		assert.Empty(t, b.record().Silent)
		b.consul.Put(pinKey, kv.Nobody, "")
		<-ended
	})
}

// With a short TTL, the watch has been silent for a whole TTL before the hold deadline comes.
func TestAnOutageEndsAHoldWithAShortTTL(t *testing.T) {
	for _, lock := range []testLock{ours, keptLock()} {
		for phase := range time.Duration(10) {
			bubbleWith(t, func(c *Config) { c.SessionTTL = 10 * time.Second }, func(b *instance) {
				h := b.holdLock(lock)
				h.acquired()
				synctest.Sleep(time.Minute + phase*time.Second/2)
				b.answerAll(http.StatusInternalServerError)
				end := receive(t, h.result, "the end of the hold")
				assert.True(t, end.Outage && h.ended.Outage, "%v", end.Reason)
				assert.True(t, end.Kind == SessionLost || !lock.Keep, "a keeper holds on until the deadline: %v", end.Reason)
				b.answerAll(0)
			})
		}
	}
}

func TestAnOutageIsOverWhenConsulAnswers(t *testing.T) {
	bubble(t, func(b *instance) {
		h := b.holdLock(keptLock())
		held := h.acquired()
		b.answerAll(http.StatusInternalServerError)
		synctest.Sleep(6 * time.Second)
		require.True(t, held.Outage())
		b.answerAll(0)
		synctest.Sleep(6 * time.Second)
		require.False(t, held.Outage())
		h.stops("done")
	})
}

// A Consul agent that hangs for check_ttl ends the session, and no other request has timed out by then.
func TestAnUnansweredCheckIsAnOutage(t *testing.T) {
	bubble(t, func(b *instance) {
		h := b.holdLock(keptLock())
		h.acquired()
		b.hangBelow("/v1/agent/check/")
		synctest.Sleep(2 * time.Second)
		b.consul.On(nil)
		b.consul.Destroy(b.record().Session)
		assert.True(t, receive(t, h.result, "the end of the hold").Outage)
	})
}

// The outage has ended the session, and a member that was back sooner has one of the locks. That must not end a
// process which keeps other addresses.
func TestAnotherMemberHasTheLockAfterAnOutage(t *testing.T) {
	bubble(t, func(b *instance) {
		h := b.hold()
		held := h.acquired()
		b.answerAll(http.StatusInternalServerError)
		synctest.Sleep(6 * time.Second)
		b.consul.On(func(w http.ResponseWriter, r *http.Request) bool { // the watch is the first to be answered
			refused := strings.HasPrefix(r.URL.Path, "/v1/session/renew") && held.Ended().Reason == nil
			if refused {
				http.Error(w, "by a test", http.StatusInternalServerError)
			}
			return refused
		})
		b.consul.Destroy(b.record().Session)
		b.consul.Begin("s2", sessionName)
		b.consul.Put(lockKey, `{"state":"held","node":"h2","session":"s2"}`, "s2")
		end := receive(t, h.result, "the end of the hold")
		assert.False(t, h.ended.Outage, "this address is not kept")
		assert.Equal(t, SessionLost, end.Kind)
		assert.True(t, end.Outage)
	})
}

// A late report of its check may end the keeper's new session too, when the outage has almost stopped counting.
func TestALockThatIsFreedLateIsLeftToItsKeeper(t *testing.T) {
	bubble(t, func(b *instance) {
		b.consul.Begin("s2", sessionName)
		b.consul.Put(lockKey, `{"state":"held","node":"h2","session":"s2","keep":"0102030405ff"}`, "s2")
		h := b.hold()
		synctest.Sleep(time.Minute)
		b.process.contact.noteSevere(b.process.now())
		synctest.Sleep(outageGrace - time.Second)
		b.consul.Destroy("s2")
		synctest.Sleep(resumeTime - time.Second)
		require.Empty(t, b.consul.Get(lockKey).Session)
		h.acquired()
		h.stops("done")
	})
}

func TestALockIsLeftToItsKeeperOnlyAfterASevereOutage(t *testing.T) {
	for name, test := range map[string]struct {
		path   string // of the requests that fail
		lasts  time.Duration
		severe bool
	}{
		"refused requests":                {"/v1/kv/", 5 * time.Second, false},
		"an election":                     {"/v1/session/", 12 * time.Second, false},
		"a renewal just in time":          {"/v1/session/", 22 * time.Second, true},
		"the end of the session":          {"/v1/", time.Minute, true},
		"a local agent that is restarted": {"/v1/agent/", 2 * time.Second, true},
	} {
		bubble(t, func(b *instance) {
			b.consul.Begin("s2", sessionName)
			b.consul.Put(lockKey, `{"state":"held","node":"h2","session":"s2","keep":"0102030405ff"}`, "s2")
			h := b.hold()
			synctest.Sleep(time.Minute)
			b.consul.On(func(w http.ResponseWriter, r *http.Request) bool {
				fails := strings.HasPrefix(r.URL.Path, test.path)
				if fails {
					http.Error(w, "by a test", http.StatusInternalServerError)
				}
				return fails
			})
			synctest.Sleep(test.lasts)
			b.answerAll(0)
			synctest.Sleep(6 * time.Second) // longer than any pause between two requests
			b.consul.Destroy("s2")
			synctest.Sleep(time.Millisecond)
			assert.Equal(t, test.severe, b.consul.Get(lockKey).Session == "", name)
			h.acquired()
			h.stops("done")
		})
	}
}

func TestASilentAgentIsASevereOutageWithoutACheck(t *testing.T) {
	bubbleWith(t, func(c *Config) { c.CheckTTL = 0 }, func(b *instance) {
		h := b.hold()
		h.acquired()
		b.hangBelow("/v1/kv/")
		synctest.Sleep(12 * time.Second)
		assert.Greater(t, b.process.contact.getOutage().severeEnds, b.process.now())
		b.answerAll(0)
		synctest.Sleep(12 * time.Second)
		h.stops("done")
	})
}

// withKeeper runs test when the lock of h2, an owner with keep, has just become free. The local Consul agent fails every 9 s.
func withKeeper(t *testing.T, serves func() bool, test func(b *instance, h *holdCall)) {
	bubble(t, func(b *instance) {
		b.consul.Begin("s2", sessionName)
		b.consul.Put(lockKey, `{"state":"held","node":"h2","session":"s2","keep":"0102030405ff"}`, "s2")
		lock := ours
		lock.ownerServes = func(_ context.Context, r kv.Record) bool { return r.Node == "h2" && serves() }
		h := b.holdLock(lock)
		refusing, stop := context.WithCancel(b.t.Context())
		defer stop()
		go func() {
			for clock.Sleep(refusing, 9*time.Second) {
				b.process.contact.noteSevere(b.process.now())
			}
		}()
		synctest.Sleep(time.Minute)
		b.consul.Destroy("s2")
		test(b, h)
		h.stops("done")
	})
}

func TestALockIsLeftToItsKeeperOnlyWhileTheAddressAnswers(t *testing.T) {
	for _, lasts := range []time.Duration{0, 3 * time.Second} {
		var gone atomic.Bool
		gone.Store(lasts == 0)
		withKeeper(t, func() bool { return !gone.Load() }, func(b *instance, h *holdCall) {
			synctest.Sleep(lasts)
			if lasts > 0 {
				require.Empty(t, h.held)
				assert.Contains(t, b.contenders[vip].Waiting(), "h2")
			}
			gone.Store(true)
			began := time.Now()
			h.acquired()
			assert.Less(t, time.Since(began), 2*positionDelay)
			assert.Empty(t, b.contenders[vip].Waiting())
		})
	}
}

// The keeper may be cut off from Consul for good, and its service may be dead.
func TestFailedRequestsDoNotProlongTheWaitForAKeeper(t *testing.T) {
	withKeeper(t, func() bool { return true }, func(_ *instance, h *holdCall) {
		began := time.Now()
		h.acquired()
		assert.InDelta(t, outageGrace.Seconds(), time.Since(began).Seconds(), 0.5)
	})
}

func TestAHandoverSaysThatASilentKeeperHasLapsed(t *testing.T) {
	for lasts, lapsed := range map[time.Duration]bool{time.Minute: false, time.Millisecond: true} {
		pair(t, ours, func(_, _ *instance, h, next *holdCall, held *Hold) {
			held.Silent([]kv.Before{{Node: "h3", Keep: "0102030405ff"}}, lasts)
			synctest.Sleep(time.Second)
			h.stops("stopped by a test")
			assert.Equal(t, []kv.Before{{Node: "h3", Keep: "0102030405ff", Lapsed: lapsed}}, next.acquired().acquired.Previous.Silent)
		})
	}
}

// With a short TTL, the last answer of the watch may be half the TTL old when an outage begins.
func TestOnlyTheDeadlineEndsAHoldInAnOutage(t *testing.T) {
	for phase := range time.Duration(12) {
		bubbleWith(t, func(c *Config) { c.SessionTTL = 10 * time.Second }, func(b *instance) {
			h := b.hold()
			held := h.acquired()
			synctest.Sleep(10*time.Second + phase*time.Second/2)
			b.answerAll(http.StatusInternalServerError)
			synctest.Sleep(held.Remaining() - 1100*time.Millisecond) // a failed renewal is repeated within a second
			b.answerAll(0)
			synctest.Sleep(10 * time.Second)
			require.Empty(t, h.lost, "%v", held.Ended().Reason)
			h.stops("done")
		})
	}
}
