// Package page is the status page of an agent: every address of the cluster, and what the
// agent knows of itself. It only shows a [View], which its [Source] makes; nobody can change
// anything through it.
package page

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/peer"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/status"
	"github.com/consul-vip/consul-vip/lease/operator"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

// Source makes the views of a page. It is safe for concurrent use.
type Source interface {
	// View returns the present view, or an error when ctx ends before there is one.
	View(ctx context.Context) (*View, error)
	// Changed returns a channel that closes when the next view may show another state of the
	// cluster. The facts about the agent itself may change at any time.
	Changed() <-chan struct{}
}

// View is what a page shows, at one moment. Nobody changes it afterwards: the page compares it
// with the next one. All texts may come from others, who may have written anything.
type View struct {
	// Local is what the agent knows of itself. Its list of addresses has those that this
	// agent is configured for, and its transitions are those of this host.
	Local *status.Snapshot
	// Addresses are those of the cluster, ordered by address. They are as Consul had them
	// when it answered last: see Local.Consul.
	Addresses []Address
	// Moves are the last moves of the cluster, the newest first. There is at most one for
	// each address.
	Moves []Move
}

// Address is a floating address of the cluster.
type Address struct {
	VIP   string
	State string // "held", "foreign" (by another program such as consul lock), "free" or "unknown"
	// Node is the owner, Interface and MAC are where it has the address. They are empty if
	// they are not known.
	Node, Interface, MAC string
	Since                time.Time // when it became the owner; zero: not known
	Members              []Member  // ordered by name
	Pin                  string    // the only node that may have it; "-": nobody; empty: any
	// Note says what else there is to say: why the address is free, what does not work.
	Note string
	// Problem: somebody should look at it, because it has no owner, or its owner cannot serve
	// it as it should, or nobody could take it over.
	Problem bool
}

// Member is a member of the cluster that has an address, or might take it.
type Member struct {
	Node     string
	Priority int  // a lower number goes first
	Drained  bool // an operator has told it to take none
	// RanksLast: its host did not answer a short time ago.
	RanksLast  bool
	Unfit      string // why the service behind the address is not fit there; empty: it is
	Ineligible string // why it cannot take the address now; empty: it can
}

// Move is the last time that an address got another owner.
type Move struct {
	Time   time.Time
	VIP    string
	From   string // empty: there was no owner before, or it is not known
	To     string
	Reason string        // why the owner before has it no more; may be empty
	Took   time.Duration // until the address was bound; 0: not known
}

// Agent is the [Source] of a running agent. It caches the rows for the latest keys, which take some work
// with thousands of addresses.
type Agent struct {
	Source  status.Source
	Holders status.Holders // may be nil
	Keys    func() (*leasestate.State, <-chan struct{})

	mu        sync.Mutex // guards all following fields
	keys      *leasestate.State
	addresses []Address
	moves     []Move
}

// View implements [Source].
func (a *Agent) View(ctx context.Context) (*View, error) {
	s, err := a.Source.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if s.Keys != nil && s.Keys != a.keys {
		a.keys, a.addresses, a.moves = s.Keys, nil, movesOf(s.Keys)
		for _, lock := range s.Cluster(ctx, a.Holders) {
			a.addresses = append(a.addresses, addressOf(s.Keys, lock))
		}
	}
	return &View{Local: s, Addresses: a.addresses, Moves: a.moves}, nil
}

// Changed implements [Source].
func (a *Agent) Changed() <-chan struct{} {
	_, changed := a.Keys()
	return changed
}

// addressOf returns the row of an address.
func addressOf(keys *leasestate.State, s operator.Status) Address {
	owner := peer.DecodeOwner(s.Owner)
	a := Address{
		VIP: s.VIP, State: s.State, Node: s.Node, Interface: owner.Interface, MAC: owner.MAC, Pin: s.Pin, Note: s.Note,
		Problem: needsAttention(keys, s),
	}
	if s.Since != nil {
		a.Since = *s.Since
	}
	for _, m := range s.Members {
		a.Members = append(a.Members, Member{Node: m.Node, Priority: m.Priority, Drained: m.Drained, RanksLast: m.RanksLast, Unfit: m.Unfit})
	}
	for _, node := range slices.Sorted(maps.Keys(keys.Members)) {
		if why := keys.WhyIneligible(s.VIP, node); why != "" {
			a.Members = append(a.Members, Member{Node: node, Ineligible: why})
		}
	}
	slices.SortStableFunc(a.Members, func(a, b Member) int { return cmp.Compare(a.Node, b.Node) })
	return a
}

// needsAttention reports whether somebody should look at an address: it has no owner, or one
// that cannot serve it as it should, or nobody could take it over. An address that an
// operator has pinned needs no successor.
func needsAttention(keys *leasestate.State, s operator.Status) bool {
	switch s.State {
	case leasestate.StatusForeign:
		return false
	case leasestate.StatusHeld:
		_, other := keys.Successor(s.VIP, s.Node)
		return keys.WhyFailing(s.VIP) != "" || keys.WhyUnfit(s.VIP, s.Node) != "" || (!other && s.Pin == "")
	}
	return true
}

// movesOf returns the last moves, the newest first. There is one for each address, in its
// owner's record.
func movesOf(keys *leasestate.State) (moves []Move) {
	for name, l := range keys.Locks {
		r := l.Record
		if state, _ := keys.Owner(name); state != leasestate.StatusHeld || r.State != leasestate.RecordHeld || r.Moved == nil || r.Since == nil {
			continue
		}
		took := time.Duration(r.Moved.Took * float64(time.Millisecond))
		moves = append(moves, Move{Time: *r.Since, VIP: name, From: r.Moved.From, To: r.Node, Reason: r.Moved.Reason, Took: took})
	}
	slices.SortFunc(moves, func(a, b Move) int { return cmp.Or(b.Time.Compare(a.Time), cmp.Compare(a.VIP, b.VIP)) })
	return moves[:min(len(moves), shownEvents)]
}
