package simulation

import (
	"math"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

// An excuse is something that a judge allows beyond the bounds: a row of the table in excuses.go.
type excuse struct {
	name   string
	when   string // the condition
	covers string // the addresses
	bound  bound
	manual string // a page and an anchor

	// One of these tests the condition for an address. A row without any is named by the fault or the check that
	// knows its condition.
	during   []string             // kinds of faults: while one has struck the address, it may be down and move
	down     func(situation) bool // the address is not served, although a host could serve it
	leaves   func(situation) bool // it has just left a host
	transfer func(situation) bool // a host that could go on serving has just transferred its lock
	slow     func(situation) bool // a host has fallen silent, and the host check need not give a verdict
	entry    func(falsehood) bool // the history says something false
}

// A bound is how much an excuse allows. With the zero bound, it ends with its condition.
type bound struct {
	// lasts is how long two owners may last, or how long the excuse outlasts its condition. With plusTTL, session_ttl
	// comes on top.
	lasts   time.Duration
	plusTTL bool
	// adds and moves are what the address gets each time: the bound of a cause, and moves. Between two faults that
	// happens once for each host at most, unless the excuse is endless.
	adds    availability.Cause
	moves   int
	endless bool
}

// duration returns lasts for a cluster.
func (b bound) duration(sessionTTL time.Duration) time.Duration {
	if b.plusTTL {
		return sessionTTL + b.lasts
	}
	return b.lasts
}

// times returns how often an excuse counts between two faults.
func (b bound) times(hosts int) int {
	if b.endless {
		return math.MaxInt
	}
	return hosts
}

// excuseNamed returns a row of the table.
func excuseNamed(name string) *excuse {
	i := slices.IndexFunc(excuses, func(e *excuse) bool { return e.name == name })
	if i < 0 {
		panic("no excuse is named " + name)
	}
	return excuses[i]
}

// excusesWhere returns the rows that apply.
func excusesWhere(applies func(*excuse) bool) (found []*excuse) {
	for _, e := range excuses {
		if applies(e) {
			found = append(found, e)
		}
	}
	return found
}

// needs counts how often a cluster has needed each excuse: once for each address and round of faults. It is safe for
// concurrent use.
type needs struct {
	log *journal

	mu    sync.Mutex // guards all following fields
	round map[need]bool
	count map[string]int
}

type need struct {
	excuse *excuse
	addr   netip.Addr // invalid: it concerns a process
}

func newNeeds(log *journal) *needs {
	return &needs{log: log, round: map[need]bool{}, count: map[string]int{}}
}

// note notes that a judge would have reported a violation without an excuse.
func (n *needs) note(e *excuse, addr netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.round[need{e, addr}] {
		n.round[need{e, addr}] = true
		n.count[e.name]++
		n.log.add("judge", "%s needs the excuse %q", addr, e.name)
	}
}

func (n *needs) nextRound() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.round)
}

func (n *needs) of(name string) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.count[name]
}

// excusedBy counts an excuse if its condition holds, and returns the condition. Ask it last, when all else shows a violation.
func (c *cluster) excusedBy(name string, addr netip.Addr, condition bool) bool {
	if condition {
		c.net.needs.note(excuseNamed(name), addr)
	}
	return condition
}
