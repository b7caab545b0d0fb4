package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

const (
	// bound is how long to wait for a takeover. After SIGKILL, "consul lock" needs twice its
	// session's TTL and a lock-delay, which is 45 s.
	bound = 55 * time.Second

	// shortWatch is how long a repetition lasts after the failure at least.
	shortWatch = time.Second
	// longWatch is the same if the old host may keep the address: longer than
	// consul-vip's kernel takes to remove it, which is five and a half seconds.
	longWatch = 6 * time.Second

	// defaultRaftMultiplier is Consul's own default.
	defaultRaftMultiplier = 5
	// outageBefore is how long Consul has been down when a failure comes during an outage.
	outageBefore = 5 * time.Second
)

// The names of the scenarios that the report mentions.
const plannedStop, foreignClaim = "planned stop", "foreign claim"

// undo reverses what a failure did to the host. It does not start daemons.
type undo func(ctx context.Context) error

// scenario is a failure of the host that owns the address.
type scenario struct {
	name  string
	watch time.Duration // shortWatch or longWatch

	// ofLeader: each host has a Consul server, and the owner's is the leader.
	ofLeader bool
	// defaultTiming: with ofLeader, Consul has its default timing, and there is a gateway.
	defaultTiming bool
	// hostGone: the host has nothing bound any more.
	hostGone bool
	// mayStay: the owner may remain the owner, so there may be no takeover.
	mayStay bool
	// many: there are a hundred addresses.
	many bool
	// group: there is a group of ten addresses.
	group bool
	// service: an address requires a check of a service.
	service bool

	// cause makes the failure happen.
	cause func(ctx context.Context, t *trial) (undo, error)
	// lineups say which peers are measured, and how often.
	lineups []lineup
}

// scenarios are in the order of the tables.
var scenarios = []scenario{
	{name: plannedStop, watch: shortWatch, cause: stop, lineups: []lineup{
		often(standard), some(failingOver), some(overIPv6), often(lastRelease), some(fastestVRRP), some(defaultVRRP, consulLock{}),
	}},
	{name: "SIGKILL", watch: longWatch, cause: kill, lineups: []lineup{
		often(standard), once(lastRelease), slow(defaultVRRP, fastestVRRP, consulLock{}),
	}},
	{name: "host death", watch: shortWatch, hostGone: true, cause: killHost, lineups: []lineup{
		often(standard), often(quickCheck), some(failingOver), some(overIPv6), some(lastRelease), often(fastestVRRP), slow(defaultVRRP, consulLock{}),
	}},
	{name: "host death, Consul's leader", watch: shortWatch, hostGone: true, ofLeader: true, cause: killHost, lineups: []lineup{some(standard)}},
	{
		name: "host death, Consul's leader, default timing", watch: shortWatch, hostGone: true, ofLeader: true, defaultTiming: true, cause: killHost,
		lineups: []lineup{some(failingOver), slowly(standard), slowly(keeping), slow(defaultVRRP)},
	},
	{name: "host death during an outage", watch: shortWatch, hostGone: true, cause: inOutage(killHost), lineups: []lineup{some(failingOver), slow(keeping)}},
	{name: "planned stop during an outage", watch: shortWatch, cause: inOutage(stop), lineups: []lineup{some(failingOver), slow(keeping)}},
	{name: "carrier loss", watch: longWatch, cause: unplug, lineups: []lineup{
		some(standard), once(fastestVRRP), slow(defaultVRRP, consulLock{}),
	}},
	{name: foreignClaim, watch: shortWatch, mayStay: true, cause: claim, lineups: []lineup{
		some(standard), some(lastRelease), some(olderRelease), once(defaultVRRP, fastestVRRP, consulLock{}),
	}},
	{name: "service dies", watch: shortWatch, service: true, cause: killService, lineups: []lineup{some(standard)}},
	{name: "session destroyed", watch: shortWatch, mayStay: true, cause: destroySession, lineups: []lineup{some(standard)}},
	{name: "Consul is down for a minute", watch: shortWatch, mayStay: true, cause: stopConsul, lineups: []lineup{slow(standard), slow(keeping)}},
	{name: "cut-off from Consul", watch: longWatch, cause: cutOff, lineups: []lineup{slow(standard), slow(keeping), slow(consulLock{})}},
	{name: "group of 10, planned stop", watch: shortWatch, group: true, cause: stop, lineups: []lineup{some(standard)}},
	{name: "group of 10, host death", watch: shortWatch, group: true, hostGone: true, cause: killHost, lineups: []lineup{some(standard)}},
	{name: "100 addresses, SIGKILL", watch: longWatch, many: true, cause: kill, lineups: []lineup{once(standard)}},
	{name: "100 addresses, host death", watch: shortWatch, many: true, hostGone: true, cause: killHost, lineups: []lineup{some(standard)}},
}

func (s scenario) String() string { return s.name }

// cluster returns how Consul runs.
func (s scenario) cluster() lab.ClusterConfig {
	switch {
	case s.defaultTiming:
		return lab.ClusterConfig{Gateway: true, RaftMultiplier: defaultRaftMultiplier}
	case s.ofLeader:
		return lab.ServersOnHosts.Cluster()
	}
	return lab.Clients.Cluster()
}

func stop(_ context.Context, t *trial) (undo, error) {
	return nil, t.failDaemons(func(_ *entry, d *daemon) error { return d.Newest().Signal(syscall.SIGTERM) })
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

// alive is the file that shows that the service of a host lives.
func alive(h *lab.Host) string { return filepath.Join(h.Dir, "alive") }

// killService makes the check of the service fail. No process of the daemon is touched.
func killService(_ context.Context, t *trial) (undo, error) {
	return nil, t.fail(func() error { return os.Remove(alive(t.owner)) })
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
