package main

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

const (
	// portQueue is well below the time after which the client counts a request as lost.
	portQueue    = 30 * time.Millisecond
	gatewayDelay = 120 * time.Millisecond
	// busyBefore is how long the network has been busy when the owner fails.
	busyBefore = 3 * time.Second

	floodTimes = 10
	floodLasts = 5 * time.Second
)

// burdens are what slows a lab's network.
type burdens struct {
	lifts []func() error
	err   error // of those that could not begin
}

func (b *burdens) add(lift func() error, err error) {
	b.err = errors.Join(b.err, err)
	if err == nil {
		b.lifts = append(b.lifts, lift)
	}
}

func (b *burdens) lift() (err error) {
	for _, lift := range slices.Backward(b.lifts) {
		err = errors.Join(err, lift())
	}
	return err
}

// killHost cuts the owner's power while the burdens last.
func (b *burdens) killHost(ctx context.Context, t *trial) (undo, error) {
	if err := errors.Join(b.err, lab.Sleep(ctx, busyBefore), t.checkRole()); err != nil {
		return nil, errors.Join(err, b.lift())
	}
	revive, err := killHost(ctx, t)
	return func(ctx context.Context) error { return errors.Join(b.lift(), revive(ctx)) }, err
}

func killHostBesideTransfers(ctx context.Context, t *trial) (undo, error) {
	var b burdens
	for _, h := range t.hosts[1:] {
		b.add(h.SlowPort(ctx, portQueue))
		b.add(t.Client.Transfer(ctx, h))
	}
	return b.killHost(ctx, t)
}

func killHostBesideSlowGateway(ctx context.Context, t *trial) (undo, error) {
	var b burdens
	b.add(t.Gateway.Delay(ctx, gatewayDelay))
	return b.killHost(ctx, t)
}

// flood overloads the port of whichever host has the address, and returns when that is over.
func flood(ctx context.Context, t *trial) (undo, error) {
	var b burdens
	for _, h := range t.hosts {
		b.add(h.SlowPort(ctx, portQueue))
	}
	err := t.fail(func() error {
		for _, e := range t.entries {
			b.add(t.Client.Overload(e.addr, floodTimes))
		}
		return b.err
	})
	return nil, errors.Join(err, lab.Sleep(ctx, floodLasts), b.lift())
}
