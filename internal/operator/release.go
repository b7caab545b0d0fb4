package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// Release asks the agent that holds the address vip to release it, once: it
// transfers it to the best placed of the others or, where there is none, releases
// it and leaves it to others for ten seconds. Release waits for that.
//
// Nothing is written where no agent holds the address, where it is fit only there, or where
// nobody could take it afterwards.
// The error is ErrPending if ctx ended before it was released; a request that was not
// accepted by then is withdrawn.
func (o *Operator) Release(ctx context.Context, vip string) (Outcome, error) {
	s, t, err := o.readKnown(ctx, vip)
	if err != nil {
		return Outcome{}, err
	}
	c := begin(s, t)
	if err := cmp.Or(t.agreed(s), whyNotReleased(s, c)); err != nil {
		return Outcome{}, err
	}
	session := s.Locks[t.vip].Session
	leaving := append(t.servedBy(s, c.from), t.vip)
	return o.request(ctx, c, c.from, func(s *kv.State) bool {
		return !slices.ContainsFunc(leaving, func(vip string) bool {
			return !s.LockKnown(vip) || s.Locks[vip].Session == session || !stable(s, vip, c.from)
		})
	})
}

// whyNotReleased returns why a release is refused, or nil.
func whyNotReleased(s *kv.State, c command) error {
	to, other := s.Successor(c.vip, c.from)
	switch {
	case c.from == "":
		return fmt.Errorf("no agent holds %s: %s", c.name, s.Situation(c.vip))
	case s.Pin(c.vip) == c.from:
		return fmt.Errorf("%s is pinned to %s: no other node may take it; unpin it first", c.name, c.from)
	case !other && !s.Filtered && s.Ineligible(c.vip, c.from) != nil:
		return fmt.Errorf("no node could take %s afterwards, not even %s: %s", c.name, c.from, s.Situation(c.vip))
	case !other:
		return nil
	}
	for _, vip := range append(c.servedBy(s, c.from), c.vip) {
		_, contends := s.Members[to.Node].VIPs[vip]
		switch {
		case !contends || s.LessFit(vip, to.Node, c.from):
			return fmt.Errorf("no fit node to release %s to, so the owner would acquire it again at once; %s", vip, s.ContendersText(vip))
		case s.HandsBack(vip, to.Node, c.from):
			return fmt.Errorf("no node without a warning to release %s to, so it would return at once; %s", vip, s.ContendersText(vip))
		}
	}
	return nil
}

// request writes a release request and waits until done accepts a State. It withdraws a
// request that the owner has not accepted by then, or when ctx ends.
func (o *Operator) request(ctx context.Context, c command, value string, done func(*kv.State) bool) (Outcome, error) {
	key := o.keys.Release(c.vip)
	index, err := o.put(ctx, value, key)
	if err != nil {
		return Outcome{}, err
	}
	s, err := o.await(ctx, c.vip, done)
	if s == nil || s.Filtered || s.Requests[c.vip].Index == index {
		// A request that stayed in Consul would make this node release the address at some later time.
		if failed := o.withdraw(ctx, key, index); failed != nil {
			err = fmt.Errorf("%w; could not withdraw the release request: %w", cmp.Or(err, ErrPending), failed)
		}
	}
	if err != nil {
		return c.pending(), err
	}
	return c.outcome(s), nil
}

// withdraw deletes a release request, even if ctx has ended. It is no error if the
// request was accepted in the meantime.
func (o *Operator) withdraw(ctx context.Context, key string, index uint64) error {
	ctx, cancel := detached(ctx)
	defer cancel()
	if err := o.remove(ctx, key, index); !errors.Is(err, consul.ErrConflict) {
		return err
	}
	return nil
}

// detached returns the context of a write that must not end with the command's own.
func detached(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), writeTimeout)
}

// Withhold pins the address vip to nobody and waits until no agent holds it.
// Then it is free, or held by another program that has waited for its lock. It
// stays so until the pin is changed or deleted. The error is ErrPending if ctx
// ended before the owner had released it; the pin stays.
func (o *Operator) Withhold(ctx context.Context, vip string) (Outcome, error) {
	s, t, err := o.readKnown(ctx, vip)
	if err != nil {
		return Outcome{}, err
	}
	if !t.byGroup() {
		t = t.alone()
	}
	c := begin(s, t)
	if err := o.pin(ctx, t.all, kv.Nobody); err != nil {
		return Outcome{}, err
	}
	s, err = o.awaitPinned(ctx, t.vip, kv.Nobody, func(s *kv.State) bool {
		return !slices.ContainsFunc(t.all, func(vip string) bool {
			status, _ := s.Owner(vip)
			return status != kv.StatusFree && status != kv.StatusForeign
		})
	})
	if err != nil {
		return c.pending(), err
	}
	return c.outcome(s), nil
}
