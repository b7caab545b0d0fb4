package simulation

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

// statistics are counted over all clusters of a run. They are safe for concurrent use.
type statistics struct {
	mu      sync.Mutex // guards all following fields
	faults  map[string]int
	needed  map[string]int           // by excuse
	longest map[string]time.Duration // of two owners, by excuse
	virtual time.Duration
	moves   int

	taken    int // locks of hosts that did not answer
	gaps     map[availability.Cause]closest
	meetings meetings

	judged, judgedFailover availability.Share
}

// closest counts the times in which an address was down, and has the one that came closest to its bound.
type closest struct {
	count        int
	after, bound time.Duration
}

var stats = &statistics{faults: map[string]int{}, needed: map[string]int{}, longest: map[string]time.Duration{},
	gaps: map[availability.Cause]closest{}, meetings: meetings{}}

// took counts a lock that was taken from a host that did not answer.
func (s *statistics) took() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.taken++
}

// served counts an address that is served again some time after a cause.
func (s *statistics) served(cause availability.Cause, after, bound time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	g := s.gaps[cause]
	g.count++
	if g.bound == 0 || after.Seconds()/bound.Seconds() > g.after.Seconds()/g.bound.Seconds() {
		g.after, g.bound = after, bound
	}
	s.gaps[cause] = g
}

// add adds what a cluster has counted.
func (s *statistics) add(c *cluster) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.virtual += c.log.elapsed()
	s.meetings.add(c)
	for _, f := range slices.Concat(c.rounds...) {
		s.faults[f.kind.name]++
		s.judged.Add(c.judge.excused(f, c.addrs))
		if failingOver := c.failingOver(); len(failingOver) > 0 {
			s.judgedFailover.Add(c.judge.excused(f, failingOver))
		}
	}
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	for _, e := range excuses {
		s.needed[e.name] += c.net.needs.of(e.name)
	}
	for name, d := range c.net.client.longest {
		s.longest[name] = max(s.longest[name], d)
	}
	for _, trail := range c.net.client.trails {
		s.moves += len(trail)
	}
}

// String is a summary of several lines.
func (s *statistics) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var b strings.Builder
	total := 0
	for _, name := range slices.Sorted(maps.Keys(s.faults)) {
		total += s.faults[name]
		fmt.Fprintf(&b, "  %6d %s\n", s.faults[name], name)
	}
	fmt.Fprintf(&b, "%d faults in %s of virtual time; addresses moved %d times\n", total, s.virtual.Round(time.Second), s.moves)
	fmt.Fprintf(&b, "judged without an excuse: %s; with failover: %s\n", s.judged, s.judgedFailover)
	fmt.Fprintf(&b, "%d locks taken from hosts that did not answer\n", s.taken)
	b.WriteString("addresses that were down although they could be served, and the time closest to its bound:\n")
	for _, cause := range slices.Sorted(maps.Keys(s.gaps)) {
		g := s.gaps[cause]
		fmt.Fprintf(&b, "  %6d after %s: %s of %s\n", g.count, cause, g.after.Round(time.Millisecond), g.bound)
	}
	b.WriteString("how often each excuse was needed:\n")
	for _, e := range excuses {
		fmt.Fprintf(&b, "  %6d %s", s.needed[e.name], e.name)
		if d, ok := s.longest[e.name]; ok {
			fmt.Fprintf(&b, "; two owners for up to %s", d.Round(time.Microsecond))
		}
		b.WriteString("\n")
	}
	return b.String() + s.meetings.String()
}
