package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/state"
)

// Release asks the instance that holds the address vip to release it, once: it
// transfers it to the best placed of the others or, where there is none, releases
// it and leaves it to others for ten seconds. Release waits for that.
//
// Nothing is written where no instance holds the address, where it is fit only there, or where
// nobody could take it afterwards.
// The error is ErrPending if ctx ended before it was released; a request that was not
// accepted by then is withdrawn.
func (o *Operator) Release(ctx context.Context, vip string) (Outcome, error) {
	s, err := o.readKnown(ctx, vip)
	if err != nil {
		return Outcome{}, err
	}
	c := begin(s, vip)
	if c.from == "" {
		return Outcome{}, fmt.Errorf("no instance holds %s: %s", vip, s.Situation(vip))
	}
	if s.Pin(vip) == c.from {
		return Outcome{}, fmt.Errorf("%s is pinned to %s: no other node may take it; unpin it first", vip, c.from)
	}
	to, other := s.Successor(vip, c.from)
	if !other && !s.Filtered && s.Ineligible(vip, c.from) != nil {
		return Outcome{}, fmt.Errorf("no node could take %s afterwards, not even %s: %s", vip, c.from, s.Situation(vip))
	}
	if other && s.Members[to.Node].IsUnfit(vip) && !s.Members[c.from].IsUnfit(vip) {
		return Outcome{}, fmt.Errorf("no fit node to release %s to, so the owner would acquire it again at once; %s", vip, s.ContendersText(vip))
	}
	session := s.Locks[vip].Session
	return o.request(ctx, c, c.from, func(s *state.State) bool {
		return s.LockKnown(vip) && s.Locks[vip].Session != session && settled(s, vip, c.from)
	})
}

// request writes a release request and waits until done accepts a State. It withdraws a
// request that the owner has not accepted by then, or when ctx ends.
func (o *Operator) request(ctx context.Context, c command, value string, done func(*state.State) bool) (Outcome, error) {
	key := o.keys.Release(c.vip)
	index, err := o.put(ctx, key, value)
	if err != nil {
		return Outcome{}, err
	}
	s, err := o.await(ctx, c.vip, done)
	if s == nil || s.Filtered || s.Requests[c.vip].Index == index {
		// Left in Consul, it would speak to the next instance of this name.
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
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), writeTimeout)
	defer cancel()
	if err := o.remove(ctx, key, index); !errors.Is(err, consul.ErrConflict) {
		return err
	}
	return nil
}

// Withhold pins the address vip to nobody and waits until no instance holds it.
// Then it is free, or held by another program that has waited for its lock. It
// stays so until the pin is changed or deleted. The error is ErrPending if ctx
// ended before the owner had released it; the pin stays.
func (o *Operator) Withhold(ctx context.Context, vip string) (Outcome, error) {
	s, err := o.readKnown(ctx, vip)
	if err != nil {
		return Outcome{}, err
	}
	c := begin(s, vip)
	if _, err := o.put(ctx, o.keys.Pin(vip), state.Nobody); err != nil {
		return Outcome{}, err
	}
	s, err = o.awaitPinned(ctx, vip, state.Nobody, func(s *state.State) bool {
		status, _ := s.Owner(vip)
		return status == state.StatusFree || status == state.StatusForeign
	})
	if err != nil {
		return c.pending(), err
	}
	return c.outcome(s), nil
}
