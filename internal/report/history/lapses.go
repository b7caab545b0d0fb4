package history

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// lapses finds the locks that stay free after their owners' sessions have ended. A dead owner cannot record that, and
// there is no successor to do so.
type lapses struct {
	free map[string]lapse // by address; nil before the first keys
}

// lapse is a lock that has lost its session without a release.
type lapse struct {
	index    uint64        // of the lock
	since    time.Time     // when this host first saw it so
	late     bool          // it may have been so for long by then
	unlocked time.Duration // see [Event].Unlocked
	noted    bool
}

// observe takes the latest keys. late says that this host has missed the keys before them.
func (ls *lapses) observe(keys *kv.State, late bool, now time.Time) {
	free := map[string]lapse{}
	for name, l := range keys.Locks {
		if l.Session != "" || l.Record.Orphaned().State != kv.RecordHeld {
			continue
		}
		known, ok := ls.free[name]
		if !ok || known.index != l.Index {
			known = lapse{index: l.Index, since: now, late: late || ls.free == nil, unlocked: unlockedFor(keys, name)}
		}
		free[name] = known
	}
	ls.free = free
}

// unlockedFor returns for how long after the end of a lock's session a host may serve the address. An owner that is
// cut off from Consul serves until its hold deadline, which is less than a TTL away.
func unlockedFor(keys *kv.State, name string) (longest time.Duration) {
	r := keys.Locks[name].Record.Orphaned()
	if r.Unbound || keys.MayStandIn(name) {
		return unlimited
	}
	ttl := kv.Before{TTL: r.TTL}.OwnerTTL(unlimited)
	for _, b := range r.PreviousOwners().All() {
		if b.Keep != "" {
			return unlimited
		}
		longest = max(longest, b.OwnerTTL(ttl))
	}
	return longest
}

// note adds to b each lock that has been free for longestMove, once. It returns how long it is until the next one is due, or 0.
func (ls *lapses) note(b *batch, now time.Time) (added bool, next time.Duration) {
	for _, name := range slices.SortedFunc(maps.Keys(ls.free), func(x, y string) int {
		return cmp.Or(ls.free[x].since.Compare(ls.free[y].since), cmp.Compare(x, y))
	}) {
		l := ls.free[name]
		addr, err := netip.ParseAddr(name)
		if l.noted || err != nil {
			continue
		}
		if wait := longestMove - now.Sub(l.since); wait > 0 {
			return added, wait
		}
		like := likeness{kind: lapsed, why: because(cause.Unknown, detailLapsed), unlocked: l.unlocked}
		if l.late {
			like.Detail = detailLapsedBefore
		}
		b.add(like, particulars{addr: addr, index: l.index}, l.since)
		l.noted = true
		added = true
		ls.free[name] = l
	}
	return added, 0
}
