package consul

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/lib/latest"
	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// seen is one result of Follow.
type seen struct {
	Answer
	err error
	at  time.Duration // since the bubble's start, as Answer.Sent
}

// following is a Follow under way on a fake Consul.
type following struct {
	*simconsul.Consul
	t      *testing.T
	client *Client
	reread latest.Wake
	news   chan seen
	start  time.Time
}

// followed runs test beside a Follow of the keys below p/.
func followed(t *testing.T, test func(f *following)) {
	synctest.Test(t, func(t *testing.T) {
		f := &following{Consul: simconsul.New(t), t: t, reread: latest.NewWake(), news: make(chan seen, 1000), start: time.Now()}
		client, closeClient := f.Client(Transport)
		defer closeClient()
		c := New(client, nil)
		defer c.Close()
		f.client = c
		ctx, cancel := context.WithCancel(context.Background())
		var running sync.WaitGroup
		defer time.Sleep(time.Second) // a delayed answer may be left
		running.Go(func() {
			for a, err := range c.Follow(ctx, kv.NewKeys("p"), f.now, f.reread) {
				f.news <- seen{a, err, f.now()}
			}
		})
		defer running.Wait()
		defer cancel()
		test(f)
	})
}

func (f *following) now() time.Duration { return time.Since(f.start) }

// all returns what Follow has yielded since the last call.
func (f *following) all() (all []seen) {
	synctest.Wait()
	for {
		select {
		case s := <-f.news:
			all = append(all, s)
		default:
			return all
		}
	}
}

// hang lets a list of the keys hang until its client gives up, for as long as the
// result is true.
func (f *following) hang() (hanging *atomic.Bool) {
	hanging = new(atomic.Bool)
	hanging.Store(true)
	f.On(func(_ http.ResponseWriter, r *http.Request) bool {
		if hanging.Load() && r.URL.Query().Has("recurse") {
			<-r.Context().Done()
			return true
		}
		return false
	})
	return hanging
}

func TestFollowYieldsTheSameStateWhenNothingChanges(t *testing.T) {
	followed(t, func(f *following) {
		first := <-f.news
		assert.True(t, first.Consistent)
		for i := range 3 {
			a := <-f.news
			require.NoError(t, a.err)
			assert.Same(t, first.State, a.State)
			assert.False(t, a.Consistent)
			assert.Equal(t, time.Duration(i)*watchWait, a.Sent, "when the query was sent, not when it was answered")
			assert.Equal(t, a.Sent+watchWait, a.at)
		}
		f.Put("p/a/pin", "h1", "")
		a := <-f.news
		assert.NotSame(t, first.State, a.State)
		assert.Equal(t, "h1", a.Pin("a"))
		assert.Equal(t, 3*watchWait, a.Sent)
	})
}

// TestFollowSlowConsul has Consul answer each query two seconds late. Only the first one that
// waits fails.
func TestFollowSlowConsul(t *testing.T) {
	followed(t, func(f *following) {
		f.On(func(http.ResponseWriter, *http.Request) bool {
			time.Sleep(2 * time.Second)
			return false
		})
		failed := 0
		for range 20 {
			if a := <-f.news; a.err != nil {
				failed++
			}
		}
		require.LessOrEqual(t, failed, 1)
	})
}

func TestRereadInterruptsTheQuery(t *testing.T) {
	followed(t, func(f *following) {
		first := <-f.news
		time.Sleep(time.Second)
		f.reread.Set()
		a := <-f.news
		assert.True(t, a.Consistent)
		assert.Equal(t, time.Second, a.Sent, "at once")
		assert.Same(t, first.State, a.State, "nothing has changed")
		assert.Equal(t, time.Second+watchWait, (<-f.news).at, "then it waits for changes again")
	})
}

func TestRereadDoesNotWaitForAQueryThatHangs(t *testing.T) {
	followed(t, func(f *following) {
		<-f.news
		hanging := f.hang()
		time.Sleep(watchWait + time.Second) // the running query ends by itself
		f.all()
		f.reread.Set()
		synctest.Wait()
		hanging.Store(false)
		began := f.now()
		a := <-f.news
		require.ErrorIs(t, a.err, context.DeadlineExceeded)
		assert.Equal(t, time.Second, a.at-began)
		a = <-f.news
		require.NoError(t, a.err)
		assert.Equal(t, time.Second+rereadPause, a.Sent-began)
		assert.True(t, a.Consistent)
	})
}

func TestRereadGoesOnUntilThereIsAnAnswer(t *testing.T) {
	followed(t, func(f *following) {
		<-f.news
		hanging := f.hang()
		began := f.now()
		f.reread.Set()
		var failed []time.Duration
		for range 4 {
			a := <-f.news
			require.ErrorIs(t, a.err, context.DeadlineExceeded)
			failed = append(failed, a.at-began)
			f.reread.Set() // one that comes during a try does not break it off
		}
		ms := time.Millisecond
		assert.Equal(t, []time.Duration{1000 * ms, 3200 * ms, 7400 * ms, 11600 * ms}, failed)
		hanging.Store(false)
		a := <-f.news
		require.NoError(t, a.err)
		assert.True(t, a.Consistent)
		assert.Equal(t, 11800*ms, a.Sent-began)
	})
}

func TestRereadInterruptsThePause(t *testing.T) {
	followed(t, func(f *following) {
		<-f.news
		f.On(simconsul.Answer(500, "text/plain", "no leader"))
		f.Put("p/a/pin", "h1", "")
		time.Sleep(time.Minute)
		require.Less(t, len(f.all()), 30, "the pause is 5 s by now")
		f.On(nil)
		began := f.now()
		f.reread.Set()
		a := <-f.news
		require.NoError(t, a.err)
		assert.Equal(t, began, a.Sent)
		assert.Equal(t, "h1", a.Pin("a"))
	})
}

// A wake that comes while a consistent read is under way asks for one that is sent
// afterwards: the caller may have been paused meanwhile.
func TestRereadDuringAReread(t *testing.T) {
	followed(t, func(f *following) {
		<-f.news
		f.Delay(func(*http.Request) { time.Sleep(100 * time.Millisecond) })
		time.Sleep(time.Second)
		f.reread.Set()
		time.Sleep(50 * time.Millisecond)
		f.reread.Set()
		f.reread.Set()
		a, b := <-f.news, <-f.news
		assert.Equal(t, time.Second, a.Sent)
		assert.Equal(t, 1100*time.Millisecond, b.Sent)
		assert.True(t, b.Consistent)
		f.Delay(nil)
		assert.False(t, (<-f.news).Consistent, "three wakes are two reads")
	})
}

func TestHistoryCountsWhenTheIndexGoesBack(t *testing.T) {
	followed(t, func(f *following) {
		f.Advance(1000)
		f.Put("p/a/.lock", `{"state":"held","node":"h1"}`, "s1")
		time.Sleep(time.Second)
		all := f.all()
		before := all[len(all)-1]
		assert.EqualValues(t, 0, before.History)

		f.restore(20, func(c *simconsul.Consul) { c.Put("p/a/.lock", `{"state":"held","node":"h2"}`, "s2") })
		time.Sleep(2 * watchWait)
		all = f.all()
		require.NotEmpty(t, all)
		assert.True(t, all[0].Consistent, "the answer to the running query is not yielded")
		for _, a := range all {
			assert.EqualValues(t, 1, a.History)
			assert.Less(t, a.Index, before.Index)
		}
		f.Put("p/b/pin", "h1", "")
		time.Sleep(time.Second)
		f.reread.Set()
		time.Sleep(10 * watchWait)
		all = f.all()
		assert.EqualValues(t, 1, all[len(all)-1].History, "higher indexes belong to the same history")
		assert.Equal(t, "h2", all[len(all)-1].Locks["a"].Record.Node)
	})
}

// A leader that has not replayed its log yet answers with a lower index. That must not count as a restored snapshot.
func TestALateLeaderIsNotTakenForARestore(t *testing.T) {
	followed(t, func(f *following) {
		<-f.news
		f.Advance(100)
		f.Put("p/a/.lock", "", "")
		first := <-f.news
		stale := simconsul.Only("/v1/kv/p/", func(w http.ResponseWriter, r *http.Request) bool {
			if !r.URL.Query().Has("index") {
				return false
			}
			f.On(nil)
			w.Header().Set("X-Consul-Index", "3")
			w.WriteHeader(http.StatusNotFound)
			return true
		})
		f.On(stale)
		time.Sleep(3 * watchWait)
		for _, a := range f.all() {
			require.NoError(t, a.err)
			assert.EqualValues(t, 0, a.History)
			assert.Same(t, first.State, a.State)
		}
	})
}

// The keys that a token may read change without the index.
func TestFollowTellsThatAListWasFiltered(t *testing.T) {
	followed(t, func(f *following) {
		f.Put("p/a/pin", "h1", "")
		time.Sleep(time.Second)
		all := f.all()
		before := all[len(all)-1]
		require.False(t, before.Filtered)

		var visible atomic.Pointer[string]
		show := func(key string) {
			list := fmt.Sprintf(`[{"Key":%q,"Value":"aDE=","ModifyIndex":3}]`, key)
			visible.Store(&list)
		}
		show("p/a/pin")
		f.On(simconsul.Only("/v1/kv/p/", func(w http.ResponseWriter, r *http.Request) bool {
			time.Sleep(watchWait)
			w.Header().Set("X-Consul-Index", strconv.FormatUint(before.Index, 10))
			w.Header().Set("X-Consul-LastContact", "0")
			w.Header().Set("X-Consul-Results-Filtered-By-ACLs", "true")
			_, _ = io.WriteString(w, *visible.Load())
			return true
		}))
		time.Sleep(3 * watchWait)
		all = f.all()
		filtered := all[len(all)-1]
		require.NoError(t, filtered.err)
		assert.True(t, filtered.Filtered)
		assert.Equal(t, "h1", filtered.Pin("a"))
		require.NotEmpty(t, f.client.denied, "the ACL checker is told")
		assert.ErrorIs(t, <-f.client.denied, ErrFiltered)

		show("p/b/pin")
		time.Sleep(3 * watchWait)
		all = f.all()
		assert.Empty(t, all[len(all)-1].Pin("a"))

		f.On(nil)
		time.Sleep(3 * watchWait)
		all = f.all()
		assert.False(t, all[len(all)-1].Filtered)
	})
}

func TestFollowEndsWithItsContextDuringAReread(t *testing.T) {
	followed(t, func(f *following) {
		<-f.news
		f.hang()
		f.reread.Set()
		synctest.Wait() // the bubble waits for all goroutines
		for _, a := range f.all() {
			require.False(t, errors.Is(a.err, context.Canceled))
		}
	})
}

// A snapshot may be restored before an answer has shown the last write. The index
// then never goes back from one answer to the next.
func TestAnIndexBelowOurLastWriteShowsARestore(t *testing.T) {
	f := follower{client: &Client{writer: &writer{}}, keys: kv.NewKeys("p")}
	f.client.writer.wrote(160)
	f.client.writer.wrote(150)
	list := listResult{Index: 165}
	first := f.toState(list, 0, 160)
	require.EqualValues(t, 0, first.History)
	f.client.writer.wrote(166)
	assert.Nil(t, f.toState(list, 165, 166), "a leader that is behind, perhaps")
	assert.Zero(t, f.index, "the next request is consistent")
	second := f.toState(list, 0, 166)
	assert.EqualValues(t, 1, second.History)
	third := f.toState(list, 165, f.client.writer.written.Load())
	assert.Same(t, second, third, "once")
}

// After a restore, a write to another key may get the index of a lost one. A member that waits for a
// later index, because its write must have one, would wait for ever.
func TestAnotherKeyAtTheSameIndexShowsARestore(t *testing.T) {
	list := func(a, b uint64) listResult {
		return listResult{Index: max(a, b), Pairs: api.KVPairs{{Key: "p/a/pin", ModifyIndex: a}, {Key: "p/b/pin", ModifyIndex: b}}}
	}
	for name, tt := range map[string]struct {
		next    listResult
		history uint64
	}{
		"unchanged":           {list(5, 7), 0},
		"a later write":       {list(8, 7), 0},
		"the index is reused": {list(7, 3), 1},
		"a write is lost":     {list(8, 3), 1},
	} {
		f := follower{client: &Client{writer: &writer{}}, keys: kv.NewKeys("p")}
		f.toState(list(5, 7), 0, 0)
		assert.Equal(t, tt.history, f.toState(tt.next, 0, 0).History, name)
	}
}

// A reread is tried for as long as there is no leader. That does not delay the queries afterwards,
// however long the list is.
func TestFollowAfterAReread(t *testing.T) {
	followed(t, func(f *following) {
		for i := range 2000 {
			f.Put(fmt.Sprintf("p/a%d/.lock", i), "", "")
		}
		time.Sleep(time.Minute)
		f.all()
		f.On(simconsul.Answer(http.StatusInternalServerError, "text/plain", "No cluster leader"))
		f.reread.Set()
		time.Sleep(12 * time.Second)
		f.On(nil)
		time.Sleep(time.Second)
		f.all()
		began := f.now()
		f.Put("p/a/pin", "h1", "")
		a := <-f.news
		require.NoError(t, a.err)
		assert.Equal(t, "h1", a.Pin("a"))
		assert.Less(t, f.now()-began, time.Second)
	})
}

// Each reread cuts the pause after a long list short. The watch does not make up for these pauses.
func TestFollowAfterManyRereads(t *testing.T) {
	followed(t, func(f *following) {
		for i := range 2000 {
			f.Put(fmt.Sprintf("p/a%d/.lock", i), "", "")
		}
		time.Sleep(time.Second)
		for range 20 {
			f.reread.Set()
			time.Sleep(50 * time.Millisecond)
		}
		f.all()
		began := f.now()
		f.Put("p/a/pin", "h1", "")
		assert.Equal(t, "h1", (<-f.news).Pin("a"))
		assert.Less(t, f.now()-began, time.Second)
	})
}

// While the watch fails, a snapshot is restored and a key is written at the index that it had before.
func TestAnotherValueAtTheSameIndexShowsARestore(t *testing.T) {
	followed(t, func(f *following) {
		write := func(node string) { f.Put("p/a/.lock", `{"state":"held","node":"`+node+`"}`, "") }
		latest := func() seen {
			time.Sleep(time.Minute)
			all := f.all()
			return all[len(all)-1]
		}
		f.Put("p/a/pin", "", "")
		snapshot := f.Snapshot()
		f.Advance(100)
		write("h1")
		before := latest()
		f.On(simconsul.Answer(http.StatusInternalServerError, "text/plain", "No cluster leader"))
		require.Error(t, latest().err)
		require.NoError(t, f.Restore(snapshot))
		f.Advance(100)
		write("h2")
		f.On(nil)
		after := latest()
		require.Equal(t, before.Locks["a"].Index, after.Locks["a"].Index)
		assert.Equal(t, "h2", after.Locks["a"].Record.Node)
		assert.Equal(t, before.History+1, after.History)
	})
}

// fill writes a long list.
func fill(c *simconsul.Consul, value string) {
	for i := range longList + 1 {
		c.Put(fmt.Sprintf("p/%d/pin", i), value, "")
	}
}

// restore replaces the store by one that was empty at an index, and then got some writes. It takes one step, so the
// watch sees nothing in between.
func (f *following) restore(index uint64, write func(*simconsul.Consul)) {
	other := simconsul.New(f.t)
	defer other.Close()
	other.Replace(index)
	write(other)
	require.NoError(f.t, f.Restore(other.Snapshot()))
}

// swap gives the keys of fill another value at the same index.
func (f *following) swap(value string) {
	index := f.Index()
	f.restore(index-longList-1, func(c *simconsul.Consul) { fill(c, value) })
	require.Equal(f.t, index, f.Index())
}

func TestFollowQuietList(t *testing.T) {
	repin := func(c *simconsul.Consul) { c.Put("p/0/pin", "h2", "") }
	for name, tt := range map[string]struct {
		event      func(*following)
		within     time.Duration
		pin        string
		consistent bool
	}{
		"nothing":                        {func(*following) {}, watchWait, "h1", false},
		"a change":                       {func(f *following) { repin(f.Consul) }, 0, "h2", false},
		"a reread":                       {func(f *following) { f.reread.Set() }, 0, "h1", true},
		"a lower index":                  {func(f *following) { f.restore(1, repin) }, watchWait, "h2", true},
		"a write that is not shown":      {func(f *following) { f.client.writer.written.Store(f.Index() + 1) }, 2 * watchWait, "h1", true},
		"other values at the same index": {func(f *following) { f.swap("h2") }, 30 * time.Second, "h2", true},
	} {
		t.Run(name, func(t *testing.T) {
			followed(t, func(f *following) {
				fill(f.Consul, "h1")
				time.Sleep(watchWait + time.Second)
				f.all()
				tt.event(f)
				time.Sleep(tt.within)
				assert.True(t, slices.ContainsFunc(f.all(), func(s seen) bool {
					return s.err == nil && s.Pin("0") == tt.pin && s.Consistent == tt.consistent
				}), "no such answer within %s", tt.within)
			})
		})
	}
}
