package operator

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// Drained is the result of draining a node.
type Drained struct {
	// Member says that the node is a member.
	Member bool
	// Moved are the addresses that it held and holds no more, in the order in which
	// others took them.
	Moved []Outcome
	// Kept are the addresses that it still holds, because no other member can take
	// them and their group, or only one that is less fit. With ErrPending they include those that have not moved yet.
	Kept []Kept
	// Others are the other members.
	Others []string
	// Filtered says that the ACL token may not read all keys: there may be more members.
	Filtered bool
}

// Kept is an address that a drained node still holds, and why.
type Kept struct{ VIP, Why string }

// Drain tells the agent called node to transfer every address and to contend
// for none, until Undrain. It waits until the node holds only addresses that no
// other member can take, and until others serve those whose locks it has lost. A node that is not
// a member can be drained as well. The error is ErrPending if ctx ended before that; the node stays drained.
func (o *Operator) Drain(ctx context.Context, node string) (Drained, error) {
	s, err := o.State(ctx)
	if err != nil {
		return Drained{}, err
	}
	d := drain{node: node, began: time.Now(), held: map[string]bool{}, lost: map[string]bool{}}
	d.done(s)
	value, err := json.Marshal(map[string]time.Time{"at": d.began.UTC().Truncate(time.Second)})
	if err != nil {
		return Drained{}, err
	}
	if _, err := o.put(ctx, string(value), o.keys.Drain(node)); err != nil {
		return Drained{}, err
	}
	for s, err = range o.states(ctx) {
		switch {
		case err != nil:
		case d.done(s):
			return d.result(s), nil
		case !s.Drained(node) && !s.Filtered:
			return Drained{}, fmt.Errorf("draining %s: %w: it is not drained", node, errOverruled)
		}
		o.patience.allowForHooks(s, d.unmoved())
	}
	return d.unfinished(s, err, context.Cause(ctx))
}

// drain is the move of one node's addresses to other nodes.
type drain struct {
	node  string
	began time.Time
	held  map[string]bool // by address: whether it still has to move
	lost  map[string]bool // by address: whether the node may serve it without the lock
	moved []Outcome
}

// done notes which addresses have moved in s, and reports whether no more can.
func (d *drain) done(s *kv.State) bool {
	done := s.Drained(d.node)
	for _, vip := range s.Names() {
		if _, owner := s.Owner(vip); owner == d.node {
			d.held[vip] = true
			done = done && s.Pin(vip) != kv.Nobody && s.Transfer(vip, d.node, 0).Reason == nil && !s.Filtered
			continue
		}
		waited := d.lost[vip]
		d.lost[vip] = leaving(s, vip, d.node)
		if moved := s.Locks[vip].Record.Moved; s.Attaching(vip) && moved != nil && moved.From == d.node {
			d.held[vip] = true // it may have left before this command, as when an operator repeats a drain that has failed
		}
		switch {
		case d.lost[vip], d.held[vip] && !stable(s, vip, d.node):
			done = false
		case d.held[vip], waited && s.ServedBy(vip) != "":
			d.held[vip] = false
			d.moved = append(d.moved, command{name: vip, vip: vip, began: d.began, from: d.node}.outcome(s))
		}
	}
	return done
}

// unmoved returns the addresses that still have to move, in no order.
func (d *drain) unmoved() (vips []string) {
	for vip, held := range d.held {
		if held {
			vips = append(vips, vip)
		}
	}
	return vips
}

// leaving reports whether a node may serve an address without its lock, until another member has taken over. It does in
// a handover, and after it has lost Consul. If no takeover is to come, the record looks the same for a dead host, and stays so.
func leaving(s *kv.State, vip, node string) bool {
	record := s.Locks[vip].Record
	switch status, _ := s.Owner(vip); status {
	case kv.StatusHeld:
	case kv.StatusFree:
		if _, successor := s.Successor(vip, node); !successor || record.State == kv.RecordContested {
			return false
		}
		record = record.Orphaned()
	default:
		return false
	}
	return slices.ContainsFunc(record.MayAnswer(), func(b kv.Before) bool { return b.Node == node && !b.Lapsed })
}

func (d *drain) result(s *kv.State) Drained {
	_, member := s.Members[d.node]
	result := Drained{Member: member, Moved: d.moved, Filtered: s.Filtered}
	for _, other := range slices.Sorted(maps.Keys(s.Members)) {
		if other != d.node {
			result.Others = append(result.Others, other)
		}
	}
	for _, vip := range s.Names() {
		switch _, owner := s.Owner(vip); {
		case owner == d.node:
			result.Kept = append(result.Kept, Kept{vip, whyKept(s, vip, d.node)})
		case d.lost[vip]:
			result.Kept = append(result.Kept, Kept{vip, notMoved})
		}
	}
	return result
}

// unfinished returns the result when the time is up. If the last read failed, s is nil and failed is its error.
func (d *drain) unfinished(s *kv.State, failed, cause error) (Drained, error) {
	if s == nil {
		return Drained{Moved: d.moved}, fmt.Errorf("%s: %w: %w; Consul does not answer: %w", d.node, ErrPending, cause, failed)
	}
	var left []string
	for _, vip := range s.Names() {
		if d.held[vip] || d.lost[vip] {
			left = append(left, vip+": "+s.Situation(vip))
		}
	}
	return d.result(s), fmt.Errorf("%s: %w: %s; %w", d.node, ErrPending, strings.Join(left, ", "), cause)
}

// notMoved is why a node has an address that is about to leave it when the time is up.
const notMoved = "it has not moved yet"

// whyKept is why a node still holds an address.
func whyKept(s *kv.State, vip, node string) string {
	to, successor := s.Successor(vip, node)
	switch others := slices.DeleteFunc(s.Contenders(vip), func(other string) bool { return other == node }); {
	case s.Pin(vip) != "":
		return s.PinText(vip)
	case s.Filtered:
		return kv.ErrIncomplete.Error()
	case !s.Drained(node), s.Transfer(vip, node, 0).Reason != nil: // the time is up, perhaps before the drain was seen
		return notMoved
	case successor && s.LessFit(vip, to.Node, node):
		return fmt.Sprintf("no other member is fit; %s: %s", to.Node, s.WhyUnfit(vip, to.Node))
	case successor:
		return "no other member can take its whole group; " + whyNotWhole(s, vip, node, to.Node)
	case len(others) == 0:
		return strings.Join(append([]string{"no other member contends for it"}, s.Obstacles(vip)...), "; ")
	case slices.ContainsFunc(others, func(other string) bool { return !s.Drained(other) }):
		return "no other member can take it" // their hosts do not answer
	}
	return "all other members are drained"
}

// whyNotWhole names an address of a group that a node holds, and that its successor cannot serve as well.
func whyNotWhole(s *kv.State, vip, node, successor string) string {
	for _, name := range s.Together(vip) {
		_, owner := s.Owner(name)
		_, contends := s.Members[successor].VIPs[name]
		switch {
		case owner != node:
		case !contends:
			return fmt.Sprintf("%s cannot take %s: %s", successor, name, s.WhyIneligible(name, successor))
		case s.LessFit(name, successor, node):
			return fmt.Sprintf("%s is not fit for %s: %s", successor, name, s.WhyUnfit(name, successor))
		}
	}
	return s.ContendersText(vip)
}

// Undrain ends what Drain began, and reports whether the node was drained.
func (o *Operator) Undrain(ctx context.Context, node string) (bool, error) {
	s, err := o.State(ctx)
	if err != nil {
		return false, err
	}
	mark, drained := s.Drains[node]
	if !drained {
		return false, absent(s)
	}
	return true, o.ensureRemoved(ctx, o.keys.Drain(node), mark.Index)
}
