package history

import (
	"context"
	"iter"
	"time"

	"github.com/consul-vip/consul-vip/internal/lib/clock"
	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// bothWritten is how long after one member's entry the other's is usually there too.
const bothWritten = time.Second

// Watcher is a Store that can wait for a change, and read the locks: *consul.Client.
type Watcher interface {
	Store
	AwaitValues(ctx context.Context, folder string, index uint64) (uint64, error)
	List(ctx context.Context, keys kv.Keys) (*kv.State, error)
}

// Follow yields the events that are not in known, each once, until ctx ends. It yields an error for each failed try.
func Follow(ctx context.Context, w Watcher, prefix string, known []Journal) iter.Seq2[[]Event, error] {
	return func(yield func([]Event, error) bool) {
		var (
			f     = follower{seen: timesOf(known)}
			index uint64
			pause consul.Backoff
		)
		for {
			var journals []Journal
			var keys *kv.State
			var err error
			if len(f.held) > 0 {
				clock.Sleep(ctx, longestMove)
				keys, err = w.List(ctx, kv.NewKeys(prefix)) // the successor may have given the lock up
			} else {
				index, err = w.AwaitValues(ctx, Folder(prefix), index)
				if err == nil {
					clock.Sleep(ctx, bothWritten)
				}
			}
			if err == nil {
				journals, err = Read(ctx, w, prefix)
			}
			switch {
			case ctx.Err() != nil:
				return
			case err != nil:
				index = 0
				if !yield(nil, err) || !pause.Wait(ctx) {
					return
				}
			case !yield(f.news(journals, keys), nil):
				return
			default:
				pause.Reset()
			}
		}
	}
}

// follower knows events by the time of their entries, which no later entry changes.
type follower struct {
	seen map[int64]bool
	held map[int64]bool // departures that wait one round for their acquisition
}

func timesOf(journals []Journal) map[int64]bool {
	times := map[int64]bool{}
	for _, j := range journals {
		for i := range j.Entries {
			if e := &j.Entries[i]; len(e.Addresses) > 0 {
				times[e.Time.UnixMilli()] = true
			}
		}
	}
	return times
}

// news returns the events that were not returned before. keys may be nil.
func (f *follower) news(journals []Journal, keys *kv.State) (news []Event) {
	next := follower{timesOf(journals), map[int64]bool{}}
	for _, e := range newMerger(journals).merge(keys) {
		switch t := e.Time.Add(-e.shift).UnixMilli(); {
		case f.seen[t]:
		case e.departure && !f.held[t]:
			next.held[t] = true
			delete(next.seen, t)
		default:
			news = append(news, e)
		}
	}
	*f = next
	return news
}
