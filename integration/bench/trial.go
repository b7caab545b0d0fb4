package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

const (
	// undoTimeout is how long it may take to restore everything.
	undoTimeout = 90 * time.Second
	// settleTime is the time between the moment when all are ready and the failure. After it
	// consul-vip knows what the link loses, as it does in a cluster that runs.
	settleTime = 3 * time.Second
)

// trial is one failure of one host with one peer, or with several at the same time.
// All daemons start for it and stop after it.
type trial struct {
	*benchLab
	scenario   scenario
	repetition int
	hosts      []*lab.Host // the owner first
	owner      *lab.Host
	entries    []*entry
	at         time.Time // when the failure happened
}

// errMoved says that the owner has lost its role before the failure, so the trial would measure another case.
var errMoved = errors.New("the owner has changed before the failure")

// newTrial prepares a repetition.
func (b *benchLab) newTrial(sc scenario, together []peer, repetition int) *trial {
	t := &trial{benchLab: b, scenario: sc, repetition: repetition}
	for number, p := range together {
		t.entries = append(t.entries, newEntry(t, p, number))
	}
	return t
}

// run does the complete trial and returns a result for every entry. An entry that
// fails takes no further part; the others go on.
func (t *trial) run(ctx context.Context) []result {
	all := slices.Clone(t.entries)
	undo, err := t.play(ctx)
	each(all, func(e *entry) error {
		failed := errors.Join(e.result.err, err)
		if failed != nil && ctx.Err() == nil {
			t.dump(e.daemons)
		}
		return failed
	})
	err = t.end(ctx, all, undo)
	results := make([]result, len(all))
	for i, e := range all {
		e.result.err = errors.Join(e.result.err, err)
		results[i] = e.result
	}
	return results
}

// play starts all entries, causes the failure and measures what follows. The returned
// function undoes the failure; it is nil where the failure needs no undoing.
func (t *trial) play(ctx context.Context) (undo undo, err error) {
	undo = func(context.Context) error { return nil } // no failure yet
	if t.needsConsul() || t.scenario.ofLeader {
		if err := t.resetConsul(ctx); err != nil {
			return undo, err
		}
	}
	if err := errors.Join(t.chooseOwner(), t.securePorts(ctx)); err != nil {
		return undo, err
	}
	frames, err := t.countFrames()
	if err != nil {
		return undo, err
	}
	defer frames.meter.Stop()
	each(t.entries, func(e *entry) error { return e.start(ctx) })
	t.entries = slices.DeleteFunc(t.entries, func(e *entry) bool { return e.result.err != nil })
	if len(t.entries) == 0 {
		return undo, nil
	}
	if err := frames.settle(ctx); err != nil {
		return undo, err
	}
	if err := t.checkRole(); err != nil {
		return undo, err
	}
	undo, err = t.scenario.cause(ctx, t)
	if err != nil {
		return undo, fmt.Errorf("causing the failure: %w", err)
	}
	each(t.entries, func(e *entry) error {
		if err := e.await(ctx); err != nil {
			return err
		}
		r, err := e.collect(ctx)
		r.frames = frames.result()
		e.result = r
		return err
	})
	return undo, nil
}

// chooseOwner puts the owner first among the hosts. Each repetition has another one, unless
// it must be Consul's leader.
func (t *trial) chooseOwner() error {
	for i := range t.Servers {
		t.hosts = append(t.hosts, t.Servers[(t.repetition+i)%len(t.Servers)])
	}
	if t.scenario.ofLeader {
		led, err := t.Cluster.Leader()
		if err != nil {
			return err
		}
		i := slices.Index(t.hosts, led.Host)
		t.hosts[0], t.hosts[i] = t.hosts[i], t.hosts[0]
	}
	t.owner = t.hosts[0]
	return nil
}

// securePorts allows the entries' addresses at a source filter, if the scenario has one.
func (t *trial) securePorts(ctx context.Context) error {
	if !t.scenario.filtered {
		return nil
	}
	var allowed []netip.Addr
	for _, e := range t.entries {
		allowed = append(allowed, e.addrs...)
	}
	return t.SecurePorts(ctx, allowed...)
}

// checkRole returns an error unless the owner still answers, and is Consul's leader if it must be.
func (t *trial) checkRole() error {
	for _, e := range t.entries {
		if err := e.answeredByOwner(); err != nil {
			return fmt.Errorf("%w: %s: %w", errMoved, e.peer.name(), err)
		}
	}
	if !t.scenario.ofLeader {
		return nil
	}
	led, err := t.Cluster.Leader()
	if err == nil && led.Host != t.owner {
		err = fmt.Errorf("%w: Consul has another leader", errMoved)
	}
	return err
}

// resetConsul waits until Consul is ready and removes the keys of earlier repetitions.
func (t *trial) resetConsul(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, undoTimeout, errors.New("consul was not ready in time"))
	defer cancel()
	if err := t.Cluster.WaitReady(ctx); err != nil {
		return err
	}
	_, err := t.Cluster.Servers[0].API.KV().DeleteTree(lab.DefaultKeys.All(), nil)
	return err
}

// each calls do for the entries at the same time and records the errors.
func each(entries []*entry, do func(*entry) error) {
	var running sync.WaitGroup
	for _, e := range entries {
		running.Go(func() { e.result.err = do(e) })
	}
	running.Wait()
}

func (t *trial) needsConsul() bool {
	return slices.ContainsFunc(t.entries, func(e *entry) bool { return e.peer.needsConsul() })
}

// fail makes the failure happen by act, and records when, and the processes that it
// hits.
func (t *trial) fail(act func() error) error {
	for _, e := range t.entries {
		e.old = e.daemons[0].Newest()
	}
	t.at = time.Now()
	return act()
}

// failDaemons makes a failure of each of the owner's daemons happen by act. These
// daemons do not start again.
func (t *trial) failDaemons(act func(*entry, *daemon) error) error {
	for _, e := range t.entries {
		if err := e.daemons[0].Retire(); err != nil {
			return err
		}
	}
	return t.fail(func() error {
		var errs []error
		for _, e := range t.entries {
			errs = append(errs, act(e, e.daemons[0]))
		}
		return errors.Join(errs...)
	})
}

// end stops everything that was started and undoes the failure. It goes on after an
// error. After an interrupt it does only what is quick.
func (t *trial) end(ctx context.Context, all []*entry, undo undo) error {
	interrupted := ctx.Err() != nil
	ctx, cancel := context.WithTimeoutCause(context.WithoutCancel(ctx), undoTimeout, errors.New("not restored in time"))
	defer cancel()
	var errs []error
	if undo != nil && !interrupted {
		errs = append(errs, undo(ctx))
	}
	each(all, func(e *entry) error { return errors.Join(e.result.err, e.end()) })
	if !interrupted {
		each(all, func(e *entry) error { return errors.Join(e.result.err, e.clear(ctx)) })
	}
	return errors.Join(errs...)
}
