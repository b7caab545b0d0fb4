package main

import (
	"context"
	"fmt"
	"net/netip"
	"sync"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// scalePeer is a peer whose cost is measured.
type scalePeer interface {
	peer
	// serve returns how to run it on a host with these addresses, and writes its configuration.
	serve(b *bench, h *lab.Host, rank int, addrs []netip.Addr) (lab.Command, error)
}

// scaleCase is a peer with a number of addresses.
type scaleCase struct {
	peer scalePeer
	size int
}

// restCases are those with one address, in the order of the table.
var restCases = []scaleCase{{standard, 1}, {defaultVRRP, 1}, {matchedVRRP, 1}}

// scaleCases are the others, in the order of the runs and of the tables.
var scaleCases = []scaleCase{{standard, 1000}, {defaultVRRP, 1000}, {standard, 5000}}

// moves reports whether the case has takeovers too, and not only an idle cluster.
func (c scaleCase) moves() bool { return c.size > 1 && c.peer.needsConsul() }

// scaleRun is one cluster of a case. It is either stopped, or it idles and then, if the case
// moves, is reloaded and loses a host. Each stop needs a new cluster, because a host that
// returns does not get its share back.
type scaleRun struct {
	scaleCase
	stops bool
}

// title is how -only names the run, after the peer.
func (r scaleRun) title() string {
	if r.size == 1 {
		return "at rest"
	}
	if r.stops {
		return fmt.Sprintf("scale %d stop", r.size)
	}
	return fmt.Sprintf("scale %d idle", r.size)
}

// steps returns what is done to the cluster, in order.
func (r scaleRun) steps() []scaleStep {
	switch {
	case r.stops:
		return []scaleStep{startStep, stopStep}
	case r.moves():
		return []scaleStep{startStep, idleStep, reloadStep, deathStep}
	}
	return []scaleStep{startStep, idleStep}
}

// scalePlan returns the runs that the command line names.
func (o options) scalePlan() (runs []scaleRun) {
	add := func(r scaleRun) {
		if o.wants(scaleSection) && o.selects(r.peer, r.title()) {
			runs = append(runs, r)
		}
	}
	for _, c := range scaleCases {
		add(scaleRun{scaleCase: c})
		for i := 0; c.moves() && i < o.stops; i++ {
			add(scaleRun{scaleCase: c, stops: true})
		}
	}
	return runs
}

// restPlan returns the runs with one address that the command line names.
func (o options) restPlan() (runs []scaleRun) {
	for _, c := range restCases {
		if r := (scaleRun{scaleCase: c}); o.wants(hostSection) && o.selects(r.peer, r.title()) {
			runs = append(runs, r)
		}
	}
	return runs
}

// measureRest measures the peers at the same time: what a wake-up costs depends on what else
// the machine does.
func (b *bench) measureRest(ctx context.Context) (all scaleResults) {
	plan := b.restPlan()
	for range some().runs(b.n) {
		found := make(scaleResults, len(plan))
		var running sync.WaitGroup
		for i, r := range plan {
			running.Go(func() { found[i] = b.measureRun(ctx, r) })
		}
		running.Wait()
		all = append(all, found...)
	}
	return all
}

// measureScale measures one run after the other.
func (b *bench) measureScale(ctx context.Context) (all scaleResults) {
	for _, r := range b.scalePlan() {
		all = append(all, b.measureRun(ctx, r))
	}
	return all
}

// measureRun measures a run in a lab of its own.
func (b *bench) measureRun(ctx context.Context, r scaleRun) scaleResult {
	t := &scaleTrial{scaleRun: r, addrs: scaleAddrs(r.size), figures: make(figures)}
	name := key{r.peer.name(), r.title()}.String()
	err := b.inLab(ctx, lab.ServersOnHosts.Cluster(), name, func(l *benchLab) error {
		t.benchLab = l
		return t.run(ctx)
	})
	found := scaleResult{r, t.figures, err}
	b.logf("    %s: %s", name, found)
	return found
}
