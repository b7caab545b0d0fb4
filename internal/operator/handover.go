package operator

import (
	"context"
	"fmt"
	"slices"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// HandOver is [Operator.Move] without a pin: it asks the owner of the address vip to transfer it to
// a node, once, and waits until that node serves it. It never writes a pin and deletes an
// existing one, so failover is on however the call or its process ends. The ranking applies
// afterwards: with preemption, the address returns to a better placed node.
//
// Nothing is written where Move would refuse, or where another program holds the lock. An address without an owner first
// goes to the node that acquires it. The error is ErrPending if ctx ended before the node
// served the address; a request that was not accepted by then is withdrawn.
func (o *Operator) HandOver(ctx context.Context, vip, to string) (Outcome, error) {
	s, t, err := o.readKnown(ctx, vip)
	if err != nil {
		return Outcome{}, err
	}
	if err := t.agreed(s); err != nil {
		return Outcome{}, err
	}
	to, err = t.destination(s, to)
	if err != nil {
		return Outcome{}, err
	}
	if err := whyWarnedAgainst(s, t.vip, to); err != nil {
		return Outcome{}, err
	}
	c := begin(s, t)
	vip = t.vip
	s, err = o.prepareHandOver(ctx, s, t, to)
	if err != nil {
		return c.pending(), err
	}
	if s.ServedBy(vip) == to {
		return o.awaitAttached(ctx, s, c, to)
	}
	request, err := requestFor(s, vip, to)
	if err != nil {
		return Outcome{}, err
	}
	var failed error
	session := s.Locks[vip].Session
	out, err := o.request(ctx, c, request, func(now *kv.State) bool {
		if _, owner := now.Owner(vip); owner == to {
			session = "" // if the previous owner is seen again, the address has returned
		}
		failed = whyNotHandedOver(now, vip, to, session)
		return failed != nil || t.arrived(now, to)
	})
	if err == nil && failed != nil {
		return Outcome{}, failed
	}
	return out, err
}

// whyWarnedAgainst returns why a node's warning rules a move out, or nil.
func whyWarnedAgainst(s *kv.State, vip, to string) error {
	warning := s.WhyWarning(vip, to)
	if best, other := s.BestPlaced(vip, to); warning != "" && other && s.HandsBack(vip, to, best.Node) {
		return fmt.Errorf("%s has a warning for %s, and without a pin would hand it to %s at once: %s", to, vip, best.Node, warning)
	}
	return nil
}

// awaitAttached ends a move to the node that has the address in s already. It waits only if that node's hooks are still at work.
func (o *Operator) awaitAttached(ctx context.Context, s *kv.State, c command, to string) (Outcome, error) {
	settled := func(s *kv.State) bool { return !slices.ContainsFunc(c.servedBy(s, to), s.Attaching) }
	if !settled(s) {
		var err error
		s, err = o.await(ctx, c.vip, settled)
		if err != nil {
			return c.pending(), err
		}
	}
	if s.ServedBy(c.vip) != to {
		return Outcome{}, fmt.Errorf("%s did not stay on %s: %s", c.vip, to, s.Situation(c.vip))
	}
	return c.outcome(s), nil
}

// prepareHandOver deletes the pins of a target, and returns a State in which a node serves its address.
func (o *Operator) prepareHandOver(ctx context.Context, s *kv.State, t target, to string) (*kv.State, error) {
	vip := t.vip
	if status, owner := s.Owner(vip); status != kv.StatusFree && owner != to {
		if _, err := requestFor(s, vip, to); err != nil {
			return nil, err
		}
	}
	if err := o.unpin(ctx, s, t.withPins(s)); err != nil {
		return nil, err
	}
	if s.ServedBy(vip) != "" {
		return s, nil
	}
	return o.await(ctx, vip, func(s *kv.State) bool { return s.ServedBy(vip) != "" })
}

// requestFor returns the release request on which the owner transfers an address to a node.
func requestFor(s *kv.State, vip, to string) (string, error) {
	status, owner := s.Owner(vip)
	if status != kv.StatusHeld {
		return "", fmt.Errorf("no agent holds %s: %s", vip, s.Situation(vip))
	}
	return kv.RequestTo(owner, to), nil
}

// whyNotHandedOver returns why an address will not get from the owner with a session to a node, or
// nil if it has or still may.
func whyNotHandedOver(s *kv.State, vip, to, session string) error {
	_, owner := s.Owner(vip)
	switch pin := s.Pin(vip); {
	case owner == to:
		return nil
	case pin != "" && pin != to:
		return fmt.Errorf("%s: %w: %s", vip, errOverruled, s.Situation(vip))
	case s.ServedBy(vip) != "" && s.Locks[vip].Session != session:
		return fmt.Errorf("%s did not go to %s: %s", vip, to, s.Situation(vip))
	}
	_, err := destination(s, vip, to)
	return err
}
