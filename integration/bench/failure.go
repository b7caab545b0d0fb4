package main

import (
	"context"
	"errors"
	"sync"
	"syscall"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

const (
	// outageBefore is how long Consul has been down when a failure comes during an outage.
	outageBefore = 5 * time.Second
	// powerOff is how long a power cut lasts.
	powerOff = 3 * time.Second
	// stallLasts is how long the switch passes no frame.
	stallLasts = 6 * time.Second
)

// undo reverses what a failure did to the host. It does not start daemons.
type undo func(ctx context.Context) error

func stop(_ context.Context, t *trial) (undo, error) {
	return nil, t.failDaemons(func(_ *entry, d *daemon) error { return d.Newest().Signal(syscall.SIGTERM) })
}

// restart replaces the owner's daemons, each as soon as it has ended.
func restart(ctx context.Context, t *trial) (undo, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, startTimeout, errNotDone)
	defer cancel()
	return nil, t.fail(func() error {
		errs := make([]error, len(t.entries))
		var restarting sync.WaitGroup
		for i, e := range t.entries {
			restarting.Go(func() { errs[i] = e.daemons[0].Restart(ctx, e.peer.restartSignal(), 0) })
		}
		restarting.Wait()
		return errors.Join(errs...)
	})
}

func kill(_ context.Context, t *trial) (undo, error) {
	return nil, t.failDaemons(func(e *entry, d *daemon) error {
		if e.peer.killsAll() {
			return d.killAll()
		}
		return d.Newest().Signal(syscall.SIGKILL)
	})
}

// killHost takes the cables out first: no other host may hear what this one sends while
// its processes are killed one after the other.
func killHost(_ context.Context, t *trial) (undo, error) {
	plug := func(context.Context) error { return cables(t.owner, t.owner.Plug) }
	if err := t.fail(func() error { return cables(t.owner, t.owner.Unplug) }); err != nil {
		return plug, err
	}
	var errs []error
	for _, e := range t.entries {
		errs = append(errs, e.daemons[0].Retire(), e.daemons[0].killAll())
	}
	if !t.needsConsul() {
		return plug, errors.Join(errs...)
	}
	agent := t.Cluster.Of(t.owner)
	errs = append(errs, agent.Kill())
	return func(ctx context.Context) error {
		return errors.Join(plug(ctx), agent.Start())
	}, errors.Join(errs...)
}

// cutPower leaves the hosts nothing but their files, and starts their daemons again. That start
// is the time of the failure, because no program can shorten a boot. Consul stays down until the
// failure is undone.
func cutPower(ctx context.Context, t *trial) (undo, error) {
	var errs []error
	for _, h := range t.hosts {
		errs = append(errs, cables(h, h.Unplug))
	}
	for _, e := range t.entries {
		for _, d := range e.daemons {
			errs = append(errs, d.Halt(), d.killAll())
		}
		errs = append(errs, e.clear(ctx))
	}
	for _, agent := range t.Cluster.All() {
		errs = append(errs, agent.Kill())
	}
	errs = append(errs, lab.Sleep(ctx, powerOff))
	for _, h := range t.hosts {
		errs = append(errs, cables(h, h.Plug))
	}
	return t.startConsul, t.fail(func() error {
		for _, e := range t.entries {
			for _, d := range e.daemons {
				d.Resume()
			}
		}
		return errors.Join(errs...)
	})
}

// startConsul starts all Consul agents, none of which may run.
func (t *trial) startConsul(ctx context.Context) error {
	for _, agent := range t.Cluster.All() {
		if err := agent.Start(); err != nil {
			return err
		}
	}
	return t.Cluster.WaitReady(ctx)
}

// cables does the same to the cable of the addresses and to Consul's, if that is
// another.
func cables(h *lab.Host, do func(ifname string) error) error {
	err := do("eth0")
	if consul := h.ConsulInterface; consul != "eth0" {
		err = errors.Join(err, do(consul))
	}
	return err
}

func unplug(_ context.Context, t *trial) (undo, error) {
	return func(context.Context) error { return t.owner.Plug("eth0") },
		t.fail(func() error { return t.owner.Unplug("eth0") })
}

// stallSwitch stops all frames for a while. Their return is the time of the failure, because no
// program can answer before it.
func stallSwitch(ctx context.Context, t *trial) (undo, error) {
	stalled := errors.Join(t.SetSwitch(false), lab.Sleep(ctx, stallLasts))
	return nil, errors.Join(stalled, t.fail(func() error { return t.SetSwitch(true) }))
}

func cutOff(ctx context.Context, t *trial) (undo, error) {
	return t.owner.Heal, t.fail(func() error { return t.owner.CutOff(ctx) })
}

// stopConsul kills all servers for a minute. It returns when keepers have had the time to get their locks again.
func stopConsul(ctx context.Context, t *trial) (undo, error) {
	const outage, resumes = time.Minute, 20 * time.Second
	killed := t.fail(t.Cluster.KillServers)
	if err := errors.Join(killed, lab.Sleep(ctx, outage), t.Cluster.StartServers()); err != nil {
		return nil, err
	}
	return t.Cluster.WaitReady, lab.Sleep(ctx, resumes)
}

// inOutage returns a failure that comes while all of Consul's servers are down. They stay down until it is undone.
func inOutage(failure func(context.Context, *trial) (undo, error)) func(context.Context, *trial) (undo, error) {
	return func(ctx context.Context, t *trial) (undo, error) {
		var undoFailure undo
		err := errors.Join(t.Cluster.KillServers(), lab.Sleep(ctx, outageBefore))
		if err == nil {
			undoFailure, err = failure(ctx, t)
		}
		return func(ctx context.Context) error {
			err := t.Cluster.StartServers()
			if undoFailure != nil {
				err = errors.Join(err, undoFailure(ctx))
			}
			return errors.Join(err, t.Cluster.WaitReady(ctx))
		}, err
	}
}

// destroySession destroys the session that holds the lock, as an operator may do.
func destroySession(_ context.Context, t *trial) (undo, error) {
	api := t.Cluster.Servers[0].API
	var sessions []string
	for _, e := range t.entries {
		pair, _, err := api.KV().Get(lab.DefaultKeys.Lock(e.addr), nil)
		if err != nil {
			return nil, err
		}
		if pair == nil || pair.Session == "" {
			return nil, errors.New("no session holds the lock")
		}
		sessions = append(sessions, pair.Session)
	}
	return nil, t.fail(func() error {
		var errs []error
		for _, s := range sessions {
			_, err := api.Session().Destroy(s, nil)
			errs = append(errs, err)
		}
		return errors.Join(errs...)
	})
}

// claim sends a claim of the address by a stranger.
func claim(_ context.Context, t *trial) (undo, error) {
	return nil, t.fail(func() error {
		var errs []error
		for _, e := range t.entries {
			errs = append(errs, t.Observer.Send("eth0", lab.Claims(lab.Stranger(), e.addr)[0]))
		}
		return errors.Join(errs...)
	})
}
