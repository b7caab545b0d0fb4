package agent

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/peer"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/telemetry/page"
	"github.com/consul-vip/consul-vip/lease/operator"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

const (
	// shownMoves is how many of the last moves people see.
	shownMoves = 20
	// holdersTimeout is how long it may take to find out who holds foreign locks.
	holdersTimeout = 250 * time.Millisecond
)

// holders names the holders of foreign locks: *operator.Operator.
type holders interface {
	NameHolders(ctx context.Context, statuses []operator.Status)
}

// clusterView is the cluster as people see it. With thousands of addresses it is some work to
// make one, so the latest is kept. It is safe for concurrent use.
type clusterView struct {
	locks   locks
	holders holders // may be nil

	mu        sync.Mutex // guards all following fields
	keys      *leasestate.State
	addresses []page.Address
	moves     []page.Move
}

// statuses returns the state of every lock. If Consul does not answer, nobody asks it for the
// names of holders.
func (c *clusterView) statuses(ctx context.Context, answers bool) []operator.Status {
	keys, _ := c.locks.State()
	if keys == nil {
		return []operator.Status{}
	}
	statuses := operator.Statuses(keys)
	if answers && c.holders != nil {
		ctx, cancel := context.WithTimeout(ctx, holdersTimeout)
		defer cancel()
		c.holders.NameHolders(ctx, statuses)
	}
	return statuses
}

// get returns the addresses and the last moves. The caller must not change them.
func (c *clusterView) get(ctx context.Context, answers bool) ([]page.Address, []page.Move) {
	keys, _ := c.locks.State()
	c.mu.Lock()
	defer c.mu.Unlock()
	if keys != nil && keys != c.keys {
		c.keys, c.addresses, c.moves = keys, nil, movesOf(keys)
		for _, status := range c.statuses(ctx, answers) {
			c.addresses = append(c.addresses, addressOf(keys, status))
		}
	}
	return c.addresses, c.moves
}

// addressOf returns the row of an address.
func addressOf(keys *leasestate.State, s operator.Status) page.Address {
	owner := peer.DecodeOwner(s.Owner)
	a := page.Address{
		VIP: s.VIP, State: s.State, Node: s.Node, Interface: owner.Interface, MAC: owner.MAC, Pin: s.Pin, Note: s.Note,
		Problem: needsAttention(keys, s),
	}
	if s.Since != nil {
		a.Since = *s.Since
	}
	for _, m := range s.Members {
		a.Members = append(a.Members, page.Member{Node: m.Node, Priority: m.Priority, Drained: m.Drained, RanksLast: m.RanksLast, Unfit: m.Unfit})
	}
	for _, node := range slices.Sorted(maps.Keys(keys.Members)) {
		if why := keys.WhyIneligible(s.VIP, node); why != "" {
			a.Members = append(a.Members, page.Member{Node: node, Ineligible: why})
		}
	}
	slices.SortStableFunc(a.Members, func(a, b page.Member) int { return cmp.Compare(a.Node, b.Node) })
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
func movesOf(keys *leasestate.State) (moves []page.Move) {
	for name, l := range keys.Locks {
		r := l.Record
		if status, _ := keys.Owner(name); status != leasestate.StatusHeld || r.State != leasestate.RecordHeld || r.Moved == nil || r.Since == nil {
			continue
		}
		took := time.Duration(r.Moved.Took * float64(time.Millisecond))
		moves = append(moves, page.Move{Time: *r.Since, VIP: name, From: r.Moved.From, To: r.Node, Reason: r.Moved.Reason, Took: took})
	}
	slices.SortFunc(moves, func(a, b page.Move) int { return cmp.Or(b.Time.Compare(a.Time), cmp.Compare(a.VIP, b.VIP)) })
	return moves[:min(len(moves), shownMoves)]
}

// View implements [page.Source].
func (s shown) View(ctx context.Context) (*page.View, error) {
	local, err := s.statusOf.Status(ctx)
	if err != nil {
		return nil, err
	}
	v := &page.View{Local: local}
	v.Addresses, v.Moves = s.cluster.get(ctx, local.Consul.Answers)
	return v, nil
}

// Changed implements [page.Source].
func (s shown) Changed() <-chan struct{} {
	_, changed := s.agent.keeper.State()
	return changed
}
