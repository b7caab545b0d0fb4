package main

import (
	"context"
	"fmt"
	"net/netip"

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

// scaleCases are in the order of the runs and of the tables.
var scaleCases = []scaleCase{
	{standard, 1}, {lastRelease, 1}, {defaultVRRP, 1},
	{standard, 1000}, {lastRelease, 1000}, {defaultVRRP, 1000},
	{standard, 5000}, {lastRelease, 5000},
}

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
		if o.selects(r.peer, r.title()) {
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

// measureScale measures each run in a lab of its own.
func (b *bench) measureScale(ctx context.Context) scaleResults {
	var all scaleResults
	for _, r := range b.scalePlan() {
		t := &scaleTrial{scaleRun: r, addrs: scaleAddrs(r.size), figures: make(figures)}
		err := b.inLab(ctx, lab.ServersOnHosts, key{r.peer.name(), r.title()}.String(), func(l *benchLab) error {
			t.benchLab = l
			return t.run(ctx)
		})
		found := scaleResult{r, t.figures, err}
		b.logf("    %s", found)
		all = append(all, found)
	}
	return all
}
