// Package page is an agent's read-only status page. It shows a [View] from a [Source]: every address of the
// cluster, and the state of the agent.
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

// View is what a page shows at one moment. It is immutable, because the page compares it with the next one. All
// its text is untrusted.
type View struct {
	// Local is the state of this agent, with only its own addresses and transitions.
	Local *status.Snapshot
	// Addresses are the cluster's, in order, as of Consul's last answer; see Local.Consul.
	Addresses []Address
	// Moves are the cluster's last moves, the newest first, and at most one for each address.
	Moves []Move
}

// Address is a floating address of the cluster.
type Address struct {
	VIP     string
	Group   string // empty if it is in none
	Service string // that has asked for it, or empty
	State   string // "held", "foreign" (by another program such as consul lock), "free" or "unknown"
	// Node, Interface and MAC describe the owner. Each is empty if unknown.
	Node, Interface, MAC string
	Since                time.Time // when it became the owner, or zero if unknown
	Members              []Member  // ordered by name
	Pin                  string    // the only node that may own it, "-" for none, or empty for any
	// Note says why the address is free, or what fails.
	Note string
	// Problem is the result of needsAttention.
	Problem bool
}

// Member is a member of the cluster that owns an address or may acquire it.
type Member struct {
	Node     string
	Priority int  // a lower number goes first
	Drained  bool // an operator has drained it
	// RanksLast means that its host recently failed to answer.
	RanksLast  bool
	Unfit      string // why a required service is not fit there, or empty
	Ineligible string // why it cannot acquire the address now, or empty
}

// Move is the last time that an address got another owner.
type Move struct {
	Time   time.Time
	VIP    string
	From   string // empty if there was no previous owner, or it is unknown
	To     string
	Reason string        // why the previous owner lost it; may be empty
	Took   time.Duration // until the address was bound, or 0 if unknown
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
		a.keys, a.addresses, a.moves = s.Keys, addressesOf(s.Keys, s.Cluster(ctx, a.Holders)), movesOf(s.Keys)
	}
	return &View{Local: s, Addresses: a.addresses, Moves: a.moves}, nil
}

// Changed implements [Source].
func (a *Agent) Changed() <-chan struct{} {
	_, changed := a.Keys()
	return changed
}

// addressesOf returns the rows of the addresses. Those of a group that is apart or disputed need attention.
func addressesOf(keys *leasestate.State, locks []operator.Status) (addresses []Address) {
	troubled := map[string]bool{}
	for _, g := range keys.Groups() {
		troubled[g.Name] = g.Disagreement != "" || len(keys.Owners(g)) > 1
	}
	for _, lock := range locks {
		a := addressOf(keys, lock)
		a.Problem = a.Problem || troubled[a.Group]
		addresses = append(addresses, a)
	}
	return addresses
}

// addressOf returns the row of an address.
func addressOf(keys *leasestate.State, s operator.Status) Address {
	owner := peer.DecodeOwner(s.Owner)
	a := Address{
		VIP: s.VIP, Group: s.Group, Service: s.Service, State: s.State, Node: s.Node, Interface: owner.Interface, MAC: owner.MAC, Pin: s.Pin, Note: s.Note,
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

// needsAttention reports whether an address has no owner, an owner that is failing or unfit, or no successor. A
// pinned address needs no successor.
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

// movesOf returns the last moves, the newest first. Each owner's record holds one.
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
