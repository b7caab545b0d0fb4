package main

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

const (
	// shortestOutage is longer than the instances' session_ttl, and longestOutage than Consul keeps a session.
	shortestOutage, longestOutage = 12 * time.Second, 45 * time.Second
	// leftToKeeper is how long after an outage members leave a free lock to an owner that may keep the address.
	leftToKeeper = 15 * time.Second
	// movesEnd is how long after the start of an outage a move that was under way has ended.
	movesEnd = 2 * time.Second
)

// keeps reports whether an address has on_outage = "keep" in a run with -keep. Two have not, so that a process has
// addresses of both modes.
func keeps(i int) bool { return i != 0 && i != 7 }

// keeping returns the addresses with on_outage = "keep".
func (o options) keeping() (addrs []netip.Addr) {
	for i, vip := range allVIPs() {
		if o.keep && keeps(i) {
			addrs = append(addrs, vip)
		}
	}
	return addrs
}

// downIn returns the harms that an outage consists of.
func (l *chaosLab) downIn(f Fault) (harms []*refcount) {
	for _, n := range l.nodes {
		if f.Kind == AgentsDown {
			harms = append(harms, n.consulDown)
		}
	}
	for i, m := range l.servers {
		if f.Kind == ServersDown || f.Kind == QuorumLost && i != f.Host {
			harms = append(harms, m.consulDown)
		}
	}
	return harms
}

// outageAlone reports whether a group has a long outage, and harms nothing else that a kept address needs.
func (g Group) outageAlone() bool {
	return slices.ContainsFunc(g.Faults, func(f Fault) bool { return kinds[f.Kind].outage() }) &&
		!slices.ContainsFunc(g.Faults, func(f Fault) bool { return kinds[f.Kind].target != consul && (!f.prompt() || f.State != "") })
}

// keepThrough is allFaults for an outage alone. Kept addresses must stay on their hosts until all has settled, and
// the processes of those hosts must not end by themselves.
func (r *run) keepThrough(ctx context.Context, g Group) (noTarget map[int]bool, err error) {
	if err := r.settle(ctx); err != nil {
		return nil, err
	}
	var faults sync.WaitGroup
	faults.Go(func() { noTarget, err = r.allFaults(ctx, g) })
	_ = lab.Sleep(ctx, movesEnd)
	owners := make(map[*node]*lab.Process)
	for _, host := range r.watch.pin(r.keeping(), "an outage") {
		n := r.lab.nodeOf(host)
		owners[n] = n.instance.Running()
	}
	defer r.watch.pin(nil, "")
	faults.Wait()
	r.watch.unpin(preempting())
	err = errors.Join(err, r.settle(ctx))
	for n, p := range owners {
		if n.instance.Running() != p && !slices.ContainsFunc(g.Faults, Fault.prompt) {
			r.violated("kept", "the process on %s has ended in an outage", n.Name)
		}
	}
	return noTarget, err
}

// preempting returns the addresses that move to a better placed member as soon as Consul is back.
func preempting() (addrs []netip.Addr) {
	for i, vip := range allVIPs() {
		if settings(i) == preempts {
			addrs = append(addrs, vip)
		}
	}
	return addrs
}

// pin requires that exactly these addresses stay where they are during an event, and returns their hosts.
func (w *watch) pin(addrs []netip.Addr, during string) (hosts []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pinned, w.pinnedIn = make(map[netip.Addr]string), during
	for _, vip := range addrs {
		if bound := w.bound[vip]; len(bound) == 1 {
			w.pinned[vip] = bound[0]
		}
	}
	return slices.Collect(maps.Values(w.pinned))
}

func (w *watch) unpin(addrs []netip.Addr) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, vip := range addrs {
		delete(w.pinned, vip)
	}
}

// checkPinned reports each pinned address that has left its host, once. w.mu must be locked.
func (w *watch) checkPinned() {
	for vip, host := range w.pinned {
		if !slices.Contains(w.bound[vip], host) {
			w.violated("kept", "%s has left %s in %s", vip, host, w.pinnedIn)
			delete(w.pinned, vip)
		}
	}
}

// onOutage returns the mode of the addresses that do not have the default, or "".
func (o options) onOutage() string {
	switch {
	case o.failover:
		return "failover"
	case o.keep:
		return "keep"
	}
	return ""
}

// keepFlag returns the flag that repeats the mode of a run.
func (o options) keepFlag() string {
	if o.keep {
		return " -" + o.onOutage()
	}
	return ""
}
