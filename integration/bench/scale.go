package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

const (
	// scaleFile is the name of the configuration of consul-vip.
	scaleFile = "scale.hcl"
	// scaleSample is how many of the addresses that move have a client.
	scaleSample = 100
	// calmTime is how long the addresses are up before a measurement: the first announcements are over then.
	calmTime = 5 * time.Second
	// restTime is the same before idle processes are measured: the garbage of the start is collected then.
	restTime = 10 * time.Second
	// scaleIdle is how long their CPU time is measured: two rounds of announcements.
	scaleIdle = 20 * time.Second
	// scaleTimeout is how long any of the steps may take.
	scaleTimeout = 90 * time.Second
)

// scaleStep is something that is done to a cluster, and the figures that it yields.
type scaleStep struct {
	do      func(*scaleTrial, context.Context) error
	figures []figure
}

var (
	startStep  = scaleStep{(*scaleTrial).start, []figure{allUp}}
	idleStep   = scaleStep{(*scaleTrial).idle, []figure{memory, idleCPU, idleWakeUps, leaderCPU}}
	reloadStep = scaleStep{(*scaleTrial).reload, []figure{reloaded}}
	stopStep   = scaleStep{(*scaleTrial).stop, []figure{share, stopped, stoppedGap}}
	deathStep  = scaleStep{(*scaleTrial).die, []figure{died}}
)

// scaleTrial is a cluster of three hosts that are also Consul's servers.
type scaleTrial struct {
	*benchLab
	scaleRun
	addrs   []netip.Addr
	daemons []*daemon // the one that is to fail comes first; none starts again
	figures figures
}

// run does the steps up to the first one that fails.
func (t *scaleTrial) run(ctx context.Context) (err error) {
	for _, step := range t.steps() {
		limited, cancel := context.WithTimeoutCause(ctx, scaleTimeout, errNotDone)
		err = step.do(t, limited)
		cancel()
		if err != nil {
			t.dump(t.daemons)
			break
		}
	}
	for _, d := range t.daemons {
		err = errors.Join(err, d.Retire(), d.killAll())
	}
	return errors.Join(err, t.keepLogs("scale", t.daemons))
}

// start starts all daemons at once. The first one is not on Consul's leader.
func (t *scaleTrial) start(ctx context.Context) error {
	leader, err := t.Cluster.Leader()
	if err != nil {
		return err
	}
	hosts := append(slices.DeleteFunc(slices.Clone(t.Servers), func(h *lab.Host) bool { return h == leader.Host }), leader.Host)
	began := time.Now()
	for rank, h := range hosts {
		c, err := t.peer.serve(t.bench, h, rank, t.addrs)
		if err != nil {
			return err
		}
		d, err := startDaemon(h, t.peer.name(), c)
		if err != nil {
			return err
		}
		t.daemons = append(t.daemons, d)
		if err := d.Retire(); err != nil {
			return err
		}
	}
	if t.peer.elects() {
		return lab.Await(ctx, t.firstOwnsAll)
	}
	return t.timeBinding(ctx, allUp, began, t.addrs, t.daemons)
}

// firstOwnsAll returns an error unless the first host has all addresses.
func (t *scaleTrial) firstOwnsAll() error {
	owned, err := t.owned()
	if err == nil && len(owned) < t.size {
		err = fmt.Errorf("%d of %d addresses are bound", len(owned), t.size)
	}
	return err
}

// timeBinding records how long after a moment these daemons had bound the addresses.
func (t *scaleTrial) timeBinding(ctx context.Context, f figure, since time.Time, addrs []netip.Addr, by []*daemon) error {
	var instances []*lab.Process
	for _, d := range by {
		instances = append(instances, d.Newest())
	}
	last, err := awaitBound(ctx, since, addrs, instances...)
	if err == nil {
		t.figures[f] = last.Sub(since).Seconds()
	}
	return err
}

// scaleAddrs returns this many addresses, in ascending order.
func scaleAddrs(n int) (addrs []netip.Addr) {
	for i := range n {
		addrs = append(addrs, addr4(byte(10+i/250), byte(1+i%250)))
	}
	return addrs
}

// scaleHCL is the configuration of an instance.
func scaleHCL(addrs []netip.Addr) string {
	var text strings.Builder
	text.WriteString("log_json = true\n")
	for _, addr := range addrs {
		fmt.Fprintf(&text, "vip %q {}\n", addr)
	}
	return text.String()
}

// owned returns which of the addresses the first host has. It is an error if there are none.
func (t *scaleTrial) owned() ([]netip.Addr, error) {
	h := t.daemons[0].Host
	bound, err := h.Bound()
	bound = slices.DeleteFunc(bound, func(addr netip.Addr) bool {
		_, floats := slices.BinarySearchFunc(t.addrs, addr, netip.Addr.Compare)
		return !floats
	})
	if err == nil && len(bound) == 0 {
		err = errors.New(h.Name + " has no address")
	}
	return bound, err
}

// idle measures what a cluster costs in which nothing happens.
func (t *scaleTrial) idle(ctx context.Context) error {
	if err := lab.Sleep(ctx, restTime); err != nil {
		return err
	}
	leader, err := t.Cluster.Leader()
	if err != nil {
		return err
	}
	programs := [][]int{{leader.PID()}}
	for _, d := range t.daemons {
		pids, err := d.pids()
		if err != nil {
			return err
		}
		programs = append(programs, pids)
	}
	used, err := usageDuring(ctx, scaleIdle, programs...)
	if err != nil {
		return err
	}
	t.figures[leaderCPU] = used[0].cpu
	for _, u := range used[1:] {
		for f, value := range (figures{memory: u.megabytes, idleCPU: u.cpu, idleWakeUps: u.wakeUps}) {
			t.figures[f] = max(t.figures[f], value)
		}
	}
	return nil
}

// reload adds an address to an instance that is not to fail.
func (t *scaleTrial) reload(ctx context.Context) error {
	p := t.daemons[1].Newest()
	if _, err := t.peer.serve(t.bench, p.Host, 1, append(slices.Clone(t.addrs), addr4(1, 1))); err != nil {
		return err
	}
	at := time.Now()
	if err := p.Signal(syscall.SIGHUP); err != nil {
		return err
	}
	for {
		if err := lab.Sleep(ctx, readInterval); err != nil {
			return fmt.Errorf("the configuration is not reloaded: %w", err)
		}
		if done := p.Logged("configuration reloaded"); len(done) > 0 {
			t.figures[reloaded] = 1000 * done[0].Time().Sub(at).Seconds()
			return lab.Sleep(ctx, time.Second) // for the new address to be bound
		}
	}
}

// stop stops an owner as a scheduler does.
func (t *scaleTrial) stop(ctx context.Context) error {
	if err := lab.Sleep(ctx, calmTime); err != nil {
		return err
	}
	owned, err := t.owned()
	if err != nil {
		return err
	}
	t.figures[share] = float64(len(owned))
	queried := sample(owned, scaleSample)
	clients, err := t.Client.NewClients(manyClientInterval, queried...)
	if err != nil {
		return err
	}
	at, err := t.stopOwner(ctx, owned, clients)
	clients.Stop()
	if err != nil {
		return err
	}
	var gaps []lab.Gap
	for _, c := range clients.All {
		gaps = append(gaps, longestAfter(c.Report().Gaps, at))
	}
	longest := longestAfter(gaps, at)
	t.figures[stoppedGap] = 1000 * longest.Length().Seconds()
	t.logf("    SIGTERM on %s at %s; the longest gap is that of %s, from %s", t.daemons[0].Host.Name,
		at.Format(time.StampMicro), queried[slices.Index(gaps, longest)], longest.From.Format(time.StampMicro))
	return nil
}

// stopOwner sends SIGTERM when the owner answers all clients, and returns the time of that when
// other hosts do: a gap may outlast the binding of its address.
func (t *scaleTrial) stopOwner(ctx context.Context, owned []netip.Addr, clients *lab.ClientGroup) (at time.Time, err error) {
	owner := t.daemons[0]
	answered := func(byOwner bool) error {
		return lab.Await(ctx, func() error {
			for _, c := range clients.All {
				if by := c.AnsweredBy(); by == "" || (by == owner.Host.Name) != byOwner {
					return fmt.Errorf("%q answers a client", by)
				}
			}
			return nil
		})
	}
	if err := answered(true); err != nil {
		return at, err
	}
	at = time.Now()
	if err := owner.Newest().Signal(syscall.SIGTERM); err != nil {
		return at, err
	}
	if err := t.timeBinding(ctx, stopped, at, owned, t.daemons[1:]); err != nil {
		return at, err
	}
	return at, answered(false)
}

// sample returns up to n of the addresses, evenly spread.
func sample(addrs []netip.Addr, n int) (chosen []netip.Addr) {
	n = min(n, len(addrs))
	for i := range n {
		chosen = append(chosen, addrs[i*len(addrs)/n])
	}
	return chosen
}

// die takes the cables out of a host and kills its processes.
func (t *scaleTrial) die(ctx context.Context) error {
	owned, err := t.owned()
	if err != nil {
		return err
	}
	h, at := t.daemons[0].Host, time.Now()
	if err := errors.Join(cables(h, h.Unplug), t.daemons[0].Newest().Kill(), t.Cluster.Of(h).Kill()); err != nil {
		return err
	}
	return t.timeBinding(ctx, died, at, owned, t.daemons[1:])
}
