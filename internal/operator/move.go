package operator

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// Move pins the address vip to a node and waits until that node serves it; the owner keeps
// it. Without a node (to is empty) it chooses the best placed of those that do not hold
// it, in the agents' own order.
//
// Nothing is written where the address is not known, or where the node does not
// contend for it, is drained, may be dead or is not fit although another is. The
// error is ErrPending if ctx ended before the node served the address; the pin stays.
func (o *Operator) Move(ctx context.Context, vip, to string) (Outcome, error) {
	s, t, err := o.readKnown(ctx, vip)
	if err != nil {
		return Outcome{}, err
	}
	to, err = t.destination(s, to)
	if err != nil {
		return Outcome{}, err
	}
	c := begin(s, t)
	if err := o.pin(ctx, t.withPins(s), to); err != nil {
		return Outcome{}, err
	}
	s, err = o.awaitPinned(ctx, t.vip, to, func(s *kv.State) bool { return t.arrived(s, to) })
	if err != nil {
		out := c.pending()
		out.Node = to
		return out, err
	}
	return c.outcome(s), nil
}

// destination is the node to move an address to.
func destination(s *kv.State, vip, to string) (string, error) {
	_, owner := s.Owner(vip)
	best, found := s.BestPlaced(vip, owner)
	switch {
	case to == "" && found && anyFitter(s, vip, best.Node):
		return "", fmt.Errorf("no fit node to move %s to; %s", vip, s.ContendersText(vip))
	case to == "" && found:
		return best.Node, nil
	case to == "":
		return "", fmt.Errorf("no node to move %s to; %s", vip, s.ContendersText(vip))
	case s.WhyIneligible(vip, to) != "":
		return "", fmt.Errorf("%s does not contend for %s: %s; %s", to, vip, s.WhyIneligible(vip, to), s.ContendersText(vip))
	case !slices.Contains(s.Contenders(vip), to):
		return "", fmt.Errorf("%s does not contend for %s; %s%s", to, vip, s.ContendersText(vip), DidYouMean(to, slices.Collect(maps.Keys(s.Members))))
	case s.Drained(to):
		return "", fmt.Errorf("%s is drained and cannot take %s; %s", to, vip, s.ContendersText(vip))
	case s.MayBeDead(to) && to != owner:
		return "", fmt.Errorf("%s cannot take %s; %s", to, vip, s.ContendersText(vip))
	case s.WhyUnfit(vip, to) != "" && anyFitter(s, vip, to):
		return "", fmt.Errorf("%s is not fit for %s: %s; %s", to, vip, s.WhyUnfit(vip, to), s.ContendersText(vip))
	}
	return to, nil
}

// anyFitter reports whether a member is in a better tier for an address than the node to. If none is, that node may
// serve it although it is not fit.
func anyFitter(s *kv.State, vip, to string) bool {
	return slices.ContainsFunc(s.Contenders(vip), func(node string) bool { return s.LessFit(vip, to, node) })
}

// Unpin deletes the pin of the address vip and returns its value, empty if there
// was none. The owner keeps the address. Without an owner it waits until a node
// takes the address, if there is one that can. The error is ErrPending if the pin
// is gone, but ctx ended before that.
func (o *Operator) Unpin(ctx context.Context, vip string) (string, Outcome, error) {
	s, err := o.State(ctx)
	if err != nil {
		return "", Outcome{}, err
	}
	t, unknown := resolve(s, vip)
	if !t.byGroup() && s.Pin(vip) == kv.Nobody {
		t = t.alone()
	}
	c := begin(s, t)
	pinned := slices.DeleteFunc(slices.Concat(t.named(), t.pinned(s)), func(vip string) bool { return s.Pins[vip] == kv.Pin{} })
	if len(pinned) == 0 {
		c.from = ""
		return "", c.outcome(s), cmp.Or(unknown, absent(s))
	}
	pin := s.Pins[pinned[0]].Node
	if err := o.unpin(ctx, s, slices.Compact(slices.Sorted(slices.Values(pinned)))); err != nil {
		return "", Outcome{}, err
	}
	s, err = o.await(ctx, t.vip, func(s *kv.State) bool {
		return !slices.ContainsFunc(t.all, func(vip string) bool { return !stable(s, vip, "") && (vip == t.vip || !unavailable(s, vip)) })
	})
	if err != nil {
		return pin, c.pending(), err
	}
	return pin, c.outcome(s), nil
}

// stable reports whether an address stays as it is until something else happens:
// it is served, or no candidate other than the node without is there to take it.
func stable(s *kv.State, vip, without string) bool {
	switch status, _ := s.Owner(vip); status {
	case kv.StatusUnknown:
		return false
	case kv.StatusForeign:
		return true
	case kv.StatusHeld:
		return s.ServedBy(vip) != "" && !s.Attaching(vip)
	}
	_, ok := s.Successor(vip, without)
	return !ok && !s.Filtered
}
