package lease

import (
	"sync"
	"time"
)

// Contact is what a Keeper knows of Consul and of its own session, at one moment.
type Contact struct {
	Node    string        // this instance's name; empty before the local agent has told
	Session string        // empty: there is none
	Left    time.Duration // until the session's hold deadline; 0: it has passed, or there is no session

	Answered     time.Time // when Consul answered last; zero: never
	FailingSince time.Time // of the first failure since; zero: the latest query for the keys was answered
	Err          error     // the latest failure; nil if there is none
	LastOutage   Period    // the latest series of unanswered queries that has ended; zero: none
	// Refused is why there is no session although Consul may answer; nil: there is one, or the first
	// tries are under way.
	Refused error
}

// Period is a span of time.
type Period struct{ From, Until time.Time }

// Contact returns what the Keeper knows now. It asks nobody.
func (k *Keeper) Contact() Contact {
	c := k.contact.get()
	s, _ := k.session.Get()
	if s == nil {
		return c
	}
	now := k.now()
	c.Session, c.Left = s.id, max(s.deadline()-now, 0)
	if renewed := time.Now().Add(s.renewedAt() - now); renewed.After(c.Answered) {
		c.Answered = renewed
	}
	return c
}

// contact collects what becomes a Contact. It is safe for concurrent use.
type contact struct {
	mu          sync.Mutex // guards the following fields
	known       Contact
	silentSince time.Time // of the first query without an answer; zero: the latest had one
}

func (c *contact) get() Contact {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.known
}

// named notes this instance's name.
func (c *contact) named(node string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.known.Node = node
}

// refused notes why Consul creates no session.
func (c *contact) refused(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.known.Refused = err
}

// record notes the result of a query for the keys.
func (c *contact) record(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch silent := !c.silentSince.IsZero(); {
	case unanswered(err) && !silent:
		c.silentSince = time.Now()
	case !unanswered(err) && silent:
		c.known.LastOutage, c.silentSince = Period{c.silentSince, time.Now()}, time.Time{}
	}
	switch c.known.Err = err; {
	case err == nil:
		c.known.Answered, c.known.FailingSince = time.Now(), time.Time{}
	case c.known.FailingSince.IsZero():
		c.known.FailingSince = time.Now()
	}
}
