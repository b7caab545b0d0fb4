package lease

import (
	"cmp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// leftovers is what a previous process has left in Consul, and on the host.
type leftovers struct {
	member  kv.Member
	record  kv.Record
	ttl     time.Duration
	expired bool   // its address has left the kernel
	warning bool   // its check in Consul has that status, as for a moment after a new registration
	beside  string // the key of a lock that another member holds, if any
}

// succeeding runs test with a Process that replaces a dead process, once it has read what that process left in Consul.
func succeeding(t *testing.T, change func(*leftovers), test func(b *instance, inheritance *Inheritance, session string)) {
	t.Helper()
	watched(t, func(t *testing.T) {
		b := &instance{t: t, consul: simconsul.New(t), start: time.Now().Add(-time.Hour), contenders: map[string]*Contender{}}
		client, closeClient := b.consul.Client(consul.Transport)
		defer closeClient()
		c := consul.New(client, nil)
		b.process = New(Config{
			Client: c, Prefix: "p", Service: "s", Node: "h1", SessionTTL: ttl, CheckTTL: 3 * time.Second, Version: "v",
			Logger: hclog.NewNullLogger(), Now: func() time.Duration { return time.Since(b.start) },
		})
		e := leftovers{ttl: ttl, record: kv.Record{State: kv.RecordHeld, Node: "h1", Owner: ours.Owner, Since: wallClock(), Moved: &kv.Moved{From: "h2"}}}
		if change != nil {
			change(&e)
		}
		require.NoError(t, c.Register(t.Context(), consul.Service{ID: "s-h1", Name: "s", TTL: 3 * time.Second}))
		synctest.Sleep(time.Second)
		session, err := c.CreateSession(t.Context(), sessionName, "s-h1", e.ttl)
		require.NoError(t, err)
		e.member.Node, e.member.Session, e.member.VIPs, e.record.Session = "h1", session, map[string]kv.Rank{vip: {Priority: 100}}, cmp.Or(e.record.Session, session)
		_, err = c.Commit(t.Context(), consul.Enroll("p/.members/h1", e.member.Encode(), session), consul.Acquire(lockKey, e.record.Encode(), session))
		require.NoError(t, err)
		if e.warning {
			require.NoError(t, c.WarnCheck(t.Context(), "s-h1", time.Second))
		}
		if e.beside != "" {
			other, err := c.CreateSession(t.Context(), sessionName, "", e.ttl)
			require.NoError(t, err)
			_, err = c.Commit(t.Context(), consul.Acquire(e.beside, kv.Record{State: kv.RecordHeld, Node: "h2", Session: other}.Encode(), other))
			require.NoError(t, err)
		}

		b.process.Adopt(func(string, kv.Record) bool { return !e.expired })
		_, known := b.process.Inheritance()
		defer b.runKeeper()()
		receive(t, known, "the inheritance")
		inheritance, _ := b.process.Inheritance()
		test(b, inheritance, session)
		require.NoError(t, b.stop())
	})
}

func (b *instance) ownKey() kv.Member {
	s, _ := b.process.State()
	return s.Members["h1"]
}

func TestAdoption(t *testing.T) {
	succeeding(t, nil, func(b *instance, inheritance *Inheritance, session string) {
		require.Equal(t, &Inheritance{Locks: map[string]bool{vip: true}, Adopted: true}, inheritance)
		before := b.consul.Get(lockKey)
		unchecked := ours
		unchecked.Ineligible = errRestarting // for any reason
		h := b.holdLock(unchecked)
		held := h.acquired()
		require.True(t, held.acquired.Inherited && held.acquired.Continued && held.Certain())
		b.process.Settle()
		synctest.Sleep(5 * ttl)
		require.Equal(t, before, b.consul.Get(lockKey), "the lock was written")
		require.Equal(t, session, b.ownKey().Session)
		require.Len(t, b.ownKey().Adoptions, 1)

		moved := ours
		moved.Owner = kv.Owner{Interface: "eth0", MAC: "02:00:00:00:00:02"}
		b.contender(moved)
		synctest.Sleep(time.Second)
		was := kv.ParseRecord(before.Value)
		require.Equal(t, []any{moved.Owner, was.Since, was.Moved}, []any{b.record().Owner, b.record().Since, b.record().Moved})
		h.stops("done")
	})
}

func TestLocksOfOtherMembersAreNotAdopted(t *testing.T) {
	succeeding(t, func(e *leftovers) { e.beside = "p/10.77.0.199/.lock" }, func(_ *instance, inheritance *Inheritance, _ string) {
		require.Equal(t, map[string]bool{vip: true}, inheritance.Locks)
	})
}

// minuteOf returns n adoptions in the minute before the start of a test.
func minuteOf(n int) (times []int64) {
	for i := range n {
		times = append(times, (time.Hour - 50*time.Second + time.Duration(i)*time.Second).Milliseconds())
	}
	return times
}

func TestWhichSessionIsAdopted(t *testing.T) {
	for name, test := range map[string]struct {
		change  func(*leftovers)
		adopted bool
	}{
		"nothing is served":        {func(e *leftovers) { e.expired = true }, false},
		"its check has a warning":  {func(e *leftovers) { e.warning = true }, true},
		"another TTL":              {func(e *leftovers) { e.ttl = 2 * ttl }, false},
		"the last crash allowed":   {func(e *leftovers) { e.member.Adoptions = minuteOf(3) }, true},
		"one more":                 {func(e *leftovers) { e.member.Adoptions = minuteOf(4) }, false},
		"crashes of long ago":      {func(e *leftovers) { e.member.Adoptions = []int64{1, 2, 3, 4, 5} }, true},
		"a restart after too many": {func(e *leftovers) { e.member.Adoptions, e.member.Restarts = minuteOf(4), true }, true},
	} {
		t.Run(name, func(t *testing.T) {
			succeeding(t, test.change, func(b *instance, inheritance *Inheritance, session string) {
				require.Equal(t, test.adopted, inheritance.Adopted)
				require.Equal(t, name == "another TTL", inheritance.Reconfigured)
				require.Equal(t, map[string]bool{vip: true}, inheritance.Locks)
				synctest.Sleep(time.Second)
				require.Equal(t, test.adopted, b.consul.Get(lockKey).Session == session)
				require.False(t, b.ownKey().Restarts, "the next crash would pass for a planned restart")
			})
		})
	}
}

func TestAdoptedLockThatIsNotContinued(t *testing.T) {
	for name, change := range map[string]func(*leftovers){
		"a handover":       func(e *leftovers) { e.record.State, e.record.From = kv.RecordHandover, "h2" },
		"a takeover":       func(e *leftovers) { e.record.Before = []kv.Before{{Node: "h2"}} },
		"bind was false":   func(e *leftovers) { e.record.Unbound = true },
		"another service":  func(e *leftovers) { e.record.Service = "web" },
		"another's record": func(e *leftovers) { e.record.Session = "other" },
	} {
		t.Run(name, func(t *testing.T) {
			succeeding(t, change, func(b *instance, _ *Inheritance, _ string) {
				h := b.hold()
				held := h.acquired()
				require.True(t, held.acquired.Inherited)
				require.False(t, held.acquired.Continued)
				h.release("done")
			})
		})
	}
}

func TestUnwantedLockIsReleasedWhenSettled(t *testing.T) {
	succeeding(t, nil, func(b *instance, _ *Inheritance, session string) {
		synctest.Sleep(3 * time.Second)
		require.Equal(t, session, b.consul.Get(lockKey).Session, "a pool may still ask for it")
		require.Contains(t, b.ownKey().VIPs, vip)
		b.process.Settle()
		synctest.Sleep(100 * time.Millisecond)
		require.Empty(t, b.consul.Get(lockKey).Session)
		require.Equal(t, kv.RecordHeld, b.record().State, "the next owner must probe")
		require.Empty(t, b.ownKey().VIPs)
	})
}

func TestSecondAdopterEndsTheSession(t *testing.T) {
	succeeding(t, nil, func(b *instance, _ *Inheritance, session string) {
		h := b.hold()
		h.acquired()
		b.process.Settle()
		synctest.Sleep(time.Second)
		m := b.ownKey()
		m.Adoptions = append(m.Adoptions, b.process.Now().Milliseconds())
		_, err := b.process.commit(b.t.Context(), consul.Enroll("p/.members/h1", m.Encode(), session))
		require.NoError(t, err)
		require.ErrorIs(t, h.ends(SessionLost), errAdoptedByOther)
	})
}

func TestAnnounceRestart(t *testing.T) {
	bubbleWith(t, func(c *Config) { c.Node = "h1" }, func(b *instance) {
		h := b.hold()
		h.acquired()
		b.contender(testLock{Name: "10.77.0.101"})
		require.Equal(t, 1, b.process.Rest(b.t.Context()))
		require.NoError(t, b.process.AnnounceRestart(b.t.Context(), true))
		m := b.ownKey()
		require.True(t, m.Restarts)
		require.Equal(t, map[string]kv.Rank{vip: {Priority: 100}}, m.VIPs, "no other lock may be handed to it")
		require.Empty(t, b.record().Before, "the next process could not continue the hold")
		h.stops("done")
	})
}
