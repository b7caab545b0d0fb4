package failover

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// Locks is what this process knows of Consul. *lease.Process implements it.
type Locks interface {
	State() (*kv.State, <-chan struct{})
	Node() string
	Now() time.Duration // a clock that counts a suspend
	Outage() (failing bool, changed <-chan struct{})
	Answers(ctx context.Context, since time.Duration) bool
	Free(ctx context.Context, name string, index uint64, reason error)
	Heard(node string)
}

const (
	// leaderTimeout is how long Consul's leader may take to answer before a member acts without it. Each address adds
	// timeoutPerAddress, because the answer lists all keys.
	leaderTimeout     = 50 * time.Millisecond
	timeoutPerAddress = time.Millisecond
	// interval is the time between two periodic frames of an address. The time is longer if all addresses together would send
	// more than periodicRate frames a second.
	interval     = time.Second
	periodicRate = 200
	// bidFrames limits how many addresses of a process bid at a time: one signal of each of their bids may take this many frames
	// in all. More frames would queue, and the binds would miss bindWithin.
	bidFrames = 48
)

// Cluster is what the electors of a process share. It is safe for concurrent use.
type Cluster struct {
	locks        Locks
	sessionTTL   time.Duration
	rewatch      func()
	bidSlots     *semaphore.Weighted // has bidFrames slots; a bid holds one for each frame of its signal
	polling      *semaphore.Weighted // held by the one address that waits for a socket's reader to catch up
	asking       chan struct{}       // a mutex, which an elector holds while it asks Consul's leader
	lastCheck    atomic.Pointer[leaderCheck]
	lossExpected atomic.Bool // set by ExpectLoss, cleared by the standby that asks Consul
	savedKeys    atomic.Pointer[kv.State]
	warned       bool // CheckSize has warned; owned by the goroutine that calls CheckSize

	mu       sync.Mutex // guards the following field
	electors map[string]*Elector
}

// leaderCheck is the result of a request that tests whether Consul's leader answers in time. If the answer is late, this process
// goes on asking until the leader answers.
type leaderCheck struct {
	late   bool
	sentAt time.Duration
}

// NewCluster returns the Cluster of a process. It calls rewatch, which must not block, when [Elector.Watched] or
// [Cluster.Position] changes.
func NewCluster(l Locks, sessionTTL time.Duration, rewatch func()) *Cluster {
	c := &Cluster{
		locks: l, sessionTTL: sessionTTL, rewatch: rewatch, electors: map[string]*Elector{},
		bidSlots: semaphore.NewWeighted(bidFrames), polling: semaphore.NewWeighted(1), asking: make(chan struct{}, 1),
	}
	c.lastCheck.Store(&leaderCheck{})
	return c
}

// lacksConsul reports whether this host must act without Consul. If ask is set, it asks Consul's leader, and concurrent callers
// share the request. After the request has timed out, callers that set ask get true for an interval, even if the answer arrives
// late, because a bid is faster than a slow Consul.
func (c *Cluster) lacksConsul(ask bool) bool {
	if silent := c.leaderSilent(); silent || !ask {
		return silent
	}
	now := c.Now()
	c.asking <- struct{}{}
	defer func() { <-c.asking }()
	last := c.lastCheck.Load()
	timeout := leaderTimeout + time.Duration(c.count())*timeoutPerAddress
	if age := now - last.sentAt; age >= timeout/2 && (!last.late || age >= interval) {
		last = &leaderCheck{late: !c.answers(now, timeout), sentAt: now}
		c.lastCheck.Store(last)
	}
	return last.late
}

// leaderSilent reports whether the leader has failed the last check, and has answered nothing since. It never blocks.
func (c *Cluster) leaderSilent() bool {
	last := c.lastCheck.Load()
	return last.late && !c.answers(last.sentAt, 0)
}

// answers reports whether Consul's leader has answered a request that was sent at the time since or later. It waits for the
// answer for at most timeout.
func (c *Cluster) answers(since, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return c.locks.Answers(ctx, since)
}

// ExpectLoss reports that a host may soon be declared dead. Consul's leader may have run on that host, so a standby asks the
// leader now, and need not wait for the timeout when it is time to bid. It never blocks.
func (c *Cluster) ExpectLoss() {
	c.lossExpected.Store(true)
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range c.electors {
		e.Wake()
	}
}

// Position returns how many members are in line for an address before this host. The host that [Elector.Watched] names does not
// count.
func (c *Cluster) Position(name string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.electors[name]; e != nil {
		return int(e.position.Load())
	}
	return 0
}

// CheckSize warns once if the cluster has grown too large for a bid. Only one goroutine may call it, and does so periodically.
// Each call checks only one address of each link, because there may be thousands of addresses.
func (c *Cluster) CheckSize() {
	sample := map[int]*Elector{}
	c.mu.Lock()
	for _, e := range c.electors {
		sample[e.link.Index] = e
	}
	c.mu.Unlock()
	for _, e := range sample {
		c.warned = c.warned || e.On() && e.warnOfSize()
	}
}

// Recall notes that keys come from the file that a previous process has saved, and not from Consul. The agent calls Recall when
// it starts without Consul, before [Locks].State returns these keys.
func (c *Cluster) Recall(keys *kv.State) { c.savedKeys.Store(keys) }

// recalled reports whether keys are the saved keys that were passed to Recall. If so, Consul has never answered this process.
func (c *Cluster) recalled(keys *kv.State) bool { return keys == c.savedKeys.Load() }

// Now reads a clock that counts a suspend.
func (c *Cluster) Now() time.Duration { return c.locks.Now() }

// period is the time between two periodic frames of an address.
func (c *Cluster) period() time.Duration {
	return max(interval, time.Duration(c.count())*time.Second/periodicRate)
}

func (c *Cluster) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.electors)
}

// join registers an elector until leave is called.
func (c *Cluster) join(e *Elector) (leave func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.electors[e.name] = e
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.electors, e.name)
	}
}

// groupOf returns the electors of the named address's group, in the group's order.
func (c *Cluster) groupOf(keys *kv.State, name string) (group []*Elector) {
	names := keys.Together(name)
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, name := range names {
		if e := c.electors[name]; e != nil {
			group = append(group, e)
		}
	}
	return group
}
