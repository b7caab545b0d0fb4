package failover

import (
	"context"
	"sync"
	"time"

	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

// Locks is Consul as this process knows it: *lease.Keeper.
type Locks interface {
	State() (*leasestate.State, <-chan struct{})
	Node() string
	Now() time.Duration // a clock that counts a suspend
	Outage() (failing bool, changed <-chan struct{})
	Answers(ctx context.Context, since time.Duration) bool
}

const (
	// leaderTimeout is how long Consul's leader may take to answer before a member acts without it. Each address adds
	// timeoutPerAddress, because the answer lists all keys.
	leaderTimeout     = 50 * time.Millisecond
	timeoutPerAddress = time.Millisecond
	// interval is the time between two periodic frames of an address, unless all together would exceed periodicRate.
	interval     = time.Second
	periodicRate = 200
	// concurrentBids keeps the frames of bids from waiting for each other, which would void their timing.
	concurrentBids = 16
)

// Cluster is what the deputies of a process share. It is safe for concurrent use.
type Cluster struct {
	locks      Locks
	sessionTTL time.Duration
	rewatch    func()
	bids       chan struct{} // a semaphore
	contact    chan contact  // has its one element unless a deputy is asking Consul

	mu       sync.Mutex // guards the following field
	deputies map[string]*Deputy
}

// contact is the result of the latest question to Consul.
type contact struct {
	lost  bool
	asked time.Duration
}

// NewCluster returns the Cluster of a process. It calls rewatch, which must not block, when [Deputy.Watched] changes.
func NewCluster(l Locks, sessionTTL time.Duration, rewatch func()) *Cluster {
	c := &Cluster{
		locks: l, sessionTTL: sessionTTL, rewatch: rewatch, deputies: map[string]*Deputy{},
		bids: make(chan struct{}, concurrentBids), contact: make(chan contact, 1),
	}
	c.contact <- contact{}
	return c
}

// withoutConsul reports whether Consul's leader does not answer in time. One question serves all that ask meanwhile.
// Once Consul is lost, it only looks for a late answer, and does not wait.
func (c *Cluster) withoutConsul(ctx context.Context) bool {
	wanted := c.locks.Now()
	last := <-c.contact
	defer func() { c.contact <- last }()
	timeout, since := leaderTimeout+time.Duration(c.count())*timeoutPerAddress, wanted
	switch {
	case last.lost && wanted-last.asked < interval, wanted-last.asked < timeout/2:
		return last.lost
	case last.lost:
		timeout, since = 0, last.asked
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	last = contact{lost: !c.locks.Answers(ctx, since), asked: wanted}
	return last.lost
}

// Now reads a clock that counts a suspend.
func (c *Cluster) Now() time.Duration { return c.locks.Now() }

// period is the time between two periodic frames of an address.
func (c *Cluster) period() time.Duration {
	return max(interval, time.Duration(c.count())*time.Second/periodicRate)
}

func (c *Cluster) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.deputies)
}

// join counts a deputy until leave is called.
func (c *Cluster) join(d *Deputy) (leave func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.deputies[d.name] = d
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.deputies, d.name)
	}
}

// groupOf returns the deputies of the addresses that belong on one host with this one, in order.
func (c *Cluster) groupOf(keys *leasestate.State, name string) (group []*Deputy) {
	names := keys.Together(name)
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, name := range names {
		if d := c.deputies[name]; d != nil {
			group = append(group, d)
		}
	}
	return group
}
