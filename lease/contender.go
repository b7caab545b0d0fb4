package lease

import (
	"context"
	"maps"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/consul-vip/consul-vip/internal/latest"
	"github.com/consul-vip/consul-vip/lease/state"
)

// Lock is what to contend for, and how.
type Lock struct {
	Name     string
	Priority int // lower goes first
	// Group names the locks that should be on one node with this one; empty: there are none. They
	// should have the same Priority and PreemptDelay.
	Group string
	// Service is the service for which the lock is wanted; empty: none. Records and the member key name it.
	// It must not change during a hold.
	Service string
	// PreemptDelay is how long a better placed member must be there before the lock
	// is transferred to it. Zero means never: a running owner stays.
	PreemptDelay time.Duration
	// Owner is what readers of the lock should know about the holder.
	Owner state.Owner
	// Ineligible is why this process must not take the lock now; nil: it may. While
	// the lock is not held it counts at once: no other member transfers the lock to
	// this process.
	Ineligible error
	// Unfit is why the service behind the lock is not fit here; nil: it is. Then other
	// members go first, whatever their priority, and this process transfers a lock that it
	// holds to one of them. With UnfitIneligible it does not take the lock at all.
	Unfit           error
	UnfitIneligible bool
	// Unbound says that this process does not bind the address while it holds the lock. Its record
	// says so: an owner after it cannot know from the record whose kernel has the address.
	Unbound bool
	// Keep says that the address may be served beyond a hold that an outage has ended: see [End].Outage
	// and [Held.Keeps]. Keeping is the result of Keeps while that is the case, and otherwise empty.
	Keep    bool
	Keeping string
	// OwnerServes, if not nil, reports whether the owner in the record of a free lock still serves the address. After
	// an outage, the lock is left to an owner with Keep only while it does.
	OwnerServes func(ctx context.Context, r state.Record) bool
	// MemberAnswers, if not nil, reports whether a member's host is alive; it is false if ctx ends first. With
	// [Config].StopFirst, a successor is asked before the function of the hold ends.
	MemberAnswers func(ctx context.Context, node string) bool
	// Strict says that this process relies on other owners stopping at their deadline, for people who
	// read the members.
	Strict bool
	// Failing is what does not work here although the lock is held, for people who read the
	// members; nil: everything works.
	Failing error
	// Prepare, if not nil, is called before this process gives a lock away that it serves: by
	// a transfer, as an operator has asked, or because the context of Hold ends. The lock is
	// kept meanwhile, for PrepareTimeout at most: then, and the instant the lock is lost,
	// Prepare's context ends, and it has to return at once. Kept is called if the lock stays
	// here nevertheless, for example because the transfer did not work.
	Prepare        func(ctx context.Context, reason error)
	PrepareTimeout time.Duration
	Kept           func()
	// Dead is the session of a holder whose host does not answer on the wire. While it is
	// on the key, and this process is the best placed of the others whose hosts answer,
	// this process takes the lock from it. Empty: there is none.
	Dead string
	// Overtaken says, with Dead, that this process was the best placed one when that host fell silent, or
	// just before. A member that is ahead of it now may never have heard the host, and so cannot find it
	// dead. If that member does not take the lock soon, this process does.
	Overtaken bool
	// Logger receives what is logged about the lock; nil: the Keeper's own.
	Logger hclog.Logger
}

// ineligible is why this process must not take the lock now; nil: it may.
func (l *Lock) ineligible() error {
	if l.Ineligible == nil && l.UnfitIneligible {
		return l.Unfit
	}
	return l.Ineligible
}

// Contender contends for one lock for as long as this process wants it. It owns
// every fact about the lock that outlives one Hold. Create it with
// [Keeper.Contend]. Its methods are safe for concurrent use, except that there must
// be one Hold at a time.
type Contender struct {
	// Set by Contend, never changed.
	keeper *Keeper
	name   string
	log    hclog.Logger

	wanted latest.Latest[*Lock] // set by Set, followed by Hold; a part of the member key
	news   latest.Wake          // the Keeper's latest State has news for the lock; received by Hold

	waitReason atomic.Value // a string, see Waiting; set by Hold

	// Guarded by the mutex of contenders: the rest of the member key.
	held    bool
	heldOff time.Duration // until when the lock is left to others; 0: it is not
	dead    string        // of the wanted lock

	following following // during a hold; guarded by the same mutex

	// Owned by the goroutine of Hold.
	written  mark          // our last write to the key
	stranger sighting      // the latest stranger in the lock's record
	last     state.Record  // of the lock, as it was seen last: before its key was deleted or overwritten
	taken    takenSighting // the latest take in the lock's record
}

// Contend makes this process a member that can take the lock, until Close. It takes
// the lock only in Hold.
func (k *Keeper) Contend(lock Lock) *Contender {
	c := &Contender{keeper: k, name: lock.Name, log: lock.Logger, news: latest.NewWake()}
	if c.log == nil {
		c.log = k.log.With("vip", lock.Name)
	}
	k.contenders.change(func(all *contenders) {
		all.want(c, &lock)
		all.byName[lock.Name] = c
	})
	return c
}

// Set replaces how to contend for the lock. It counts from now on; while the lock is
// held, a changed owner is written to its record. The lock's name must be the same. Set
// never blocks and ends no hold.
func (c *Contender) Set(lock Lock) {
	c.change(func() { c.keeper.contenders.want(c, &lock) })
}

// Waiting tells people why this process leaves the free lock alone although it is eligible. It is empty unless that
// may take seconds.
func (c *Contender) Waiting() string {
	reason, _ := c.waitReason.Load().(string)
	return reason
}

// Close ends the contention. Call it after the last Hold has returned.
func (c *Contender) Close() {
	c.keeper.contenders.change(func(all *contenders) {
		if all.byName[c.name] == c {
			delete(all.byName, c.name)
		}
		all.wrote(c.written)
		all.markDead(c, "")
	})
}

// setHeld notes whether the lock is held. Taking it ends a hold-off.
func (c *Contender) setHeld(held bool) {
	c.change(func() {
		c.held, c.following = held, following{}
		if held {
			c.heldOff = 0
			c.keeper.contenders.held++
		} else {
			c.keeper.contenders.held--
		}
	})
}

// holdOff leaves the lock to others until a time on the Keeper's clock; 0 ends that.
func (c *Contender) holdOff(until time.Duration) {
	c.change(func() { c.heldOff = until })
}

// holdOffLeft is how long the lock is still left to others.
func (c *Contender) holdOffLeft() time.Duration {
	until := c.heldOffUntil()
	if until == 0 {
		return 0
	}
	left := until - c.keeper.now()
	if left <= 0 {
		c.holdOff(0)
	}
	return max(left, 0)
}

func (c *Contender) heldOffUntil() time.Duration {
	c.keeper.contenders.mu.Lock()
	defer c.keeper.contenders.mu.Unlock()
	return c.heldOff
}

// contenders are the locks that this process holds or contends for. It is safe for
// concurrent use.
type contenders struct {
	changes latest.Latest[struct{}] // set after every change that may concern the member key

	mu      sync.Mutex // guards all following fields, and some of each Contender
	byName  map[string]*Contender
	held    int             // how many of them hold their lock
	dead    map[string]int  // by session: for how many locks its host is dead
	orphans map[string]bool // by name: a lock that nobody here wanted is being released
	written mark            // the last write to a lock that nobody here wanted any more: somebody may want it again
	unsure  time.Duration   // when a release was given up: only a leader that was asked since knows what became of it
	setback setback
	owner   state.Owner // what this process tells the others about itself
	offset  int         // of all priorities
	leaving bool        // this process is about to end
}

// change makes a change and tells keepMember.
func (a *contenders) change(f func(*contenders)) {
	a.mu.Lock()
	f(a)
	a.mu.Unlock()
	a.changes.Set(struct{}{})
}

// wokenAtOnce is how many contenders a State wakes before others may run.
const wokenAtOnce = 32

// tell wakes the contenders that news concern. If hundreds became runnable at once, an address that has just been
// released to this host would wait for all of them.
func (a *contenders) tell(news state.News) {
	for i, c := range a.concerned(news) {
		if c.news.Set(); (i+1)%wokenAtOnce == 0 {
			runtime.Gosched()
		}
	}
}

func (a *contenders) concerned(news state.News) (concerned []*Contender) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if news.All {
		return slices.Collect(maps.Values(a.byName))
	}
	for _, name := range news.Locks {
		if c := a.byName[name]; c != nil {
			concerned = append(concerned, c)
		}
	}
	return concerned
}

// wakeAll has every contender look at the latest State again. The caller holds mu.
func (a *contenders) wakeAll() {
	for _, c := range a.byName {
		c.news.Set()
	}
}

// want replaces how to contend for a lock. The caller holds mu.
func (a *contenders) want(c *Contender, lock *Lock) {
	a.markDead(c, lock.Dead)
	c.wanted.Set(lock)
}

// markDead notes the session whose host is dead for a lock. Which sessions are dead decides who
// is the best placed candidate for other locks as well. The caller holds mu.
func (a *contenders) markDead(c *Contender, session string) {
	before := c.dead
	if before == session {
		return
	}
	c.dead = session
	if session != "" {
		a.dead[session]++
	}
	if before != "" {
		a.dead[before]--
	}
	if a.dead[session] == 1 || (before != "" && a.dead[before] == 0) {
		a.wakeAll()
	}
	if a.dead[before] == 0 {
		delete(a.dead, before)
	}
}

// wrote notes a write to a lock that nobody here wants any more. The caller holds mu.
func (a *contenders) wrote(last mark) {
	if last.after(a.written) {
		a.written = last
	}
}

// unanswered notes that the release of a lock was given up at a time, without an answer.
func (a *contenders) unanswered(now time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.unsure = max(a.unsure, now)
}

// beginOrphan reports whether a lock may be released because nobody here wants it. A State from before
// the last write shows locks as ours that have been given away.
func (a *contenders) beginOrphan(s *state.State, name string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.byName[name] != nil || !a.written.shownBy(s) {
		return false
	}
	a.orphans[name] = true
	return true
}

// endOrphan notes the end of that release. Somebody may want the lock by now.
func (a *contenders) endOrphan(name string, last mark) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.orphans, name)
	a.wrote(last)
	if c := a.byName[name]; c != nil {
		c.news.Set()
	}
}

// shows reports whether v shows what became of all writes to a lock by those that wanted it before.
func (a *contenders) shows(v observed, name string) (shows, mustAsk bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return !a.orphans[name] && a.written.shownBy(v.State), v.proved < a.unsure
}

// isDead reports whether the host of a session is dead, by any lock.
func (a *contenders) isDead(session string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.dead[session] > 0
}

func (a *contenders) count() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.byName)
}

// holding returns the number of locks that are held.
func (a *contenders) holding() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.held
}

// Prioritize adds delta to this process's priority for every lock, as long as it
// runs, and returns the sum so far, between -1000 and 1000. The priorities that
// count stay between 0, the best, and 1000.
func (k *Keeper) Prioritize(delta int) (offset int) {
	k.contenders.change(func(a *contenders) {
		a.offset = clamp(a.offset+clamp(delta, -2*state.MaxPriority, 2*state.MaxPriority), -state.MaxPriority, state.MaxPriority)
		offset = a.offset
	})
	k.log.Info("priorities changed", "offset", offset)
	return offset
}

// Describe tells the other members about this process: the fields of owner become
// fields of its member key, which is written whenever they change. See
// [state.Member.Owner].
func (k *Keeper) Describe(owner state.Owner) {
	k.contenders.change(func(a *contenders) { a.owner = owner })
}

// Leave takes this process off the members: no lock is transferred to it any more.
// It goes on holding the locks that it holds. Call it as soon as the process is to
// end, before the contexts of the holds end.
func (k *Keeper) Leave() {
	k.contenders.change(func(a *contenders) { a.leaving = true })
}

func clamp(n, low, high int) int { return min(max(n, low), high) }

// mark is a place in the history of a key: see [state.State].
type mark struct {
	history uint64 // of the State
	index   uint64 // the key's ModifyIndex
}

// shownBy reports whether s is new enough to show the write at m.
func (m mark) shownBy(s *state.State) bool {
	return s.History > m.history || (s.History == m.history && s.Index >= m.index)
}

// after reports whether m is a later place than o.
func (m mark) after(o mark) bool {
	return m.history > o.history || (m.history == o.history && m.index > o.index)
}
