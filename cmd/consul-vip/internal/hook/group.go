package hook

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/config"
)

const (
	// arrivalWait is how long a group waits for its missing addresses before it counts as acquired
	// without them. After a crash, the old kernel may drop them a second apart.
	arrivalWait = 2 * time.Second
	// departureWait is how long an address that is about to leave waits for the rest of its group. They
	// decide at the same moment, unless it leaves alone.
	departureWait = 200 * time.Millisecond
)

// group turns the events of a group's addresses into events of the group. The Runner's mutex guards it.
type group struct {
	r       *Runner
	name    string
	addrs   []netip.Addr
	serving int           // how many of addrs this host serves
	hooks   []config.Hook // of the last configuration that had the group
	prepare time.Duration // how long the pre_release hooks of the group and its addresses may take

	acquired  []netip.Addr // those that its last acquired has named; nil if it has left since
	arriving  *time.Timer  // runs while some addresses are missing
	departure *departure   // nil unless addresses wait to leave
	prepared  bool         // its pre_release has run since its last acquired
	failure   Event        // the last lost or conflict of an address
	failedAt  time.Time
	fitness   config.HookEvent // the last of fit and unfit
}

// setGroups replaces the groups. As with hooks, a reload alone is no event, and an address that is not
// configured any more keeps its group until it has left. The caller holds mu.
func (r *Runner) setGroups(vips []config.VIP) {
	before, byName := r.groups, map[string]*group{}
	for _, g := range before {
		g.addrs, byName[g.name] = nil, g
	}
	r.groups = map[netip.Addr]*group{}
	add := func(g *group, addr netip.Addr) { r.groups[addr], g.addrs = g, append(g.addrs, addr) }
	for _, v := range vips {
		if v.Group == "" {
			continue
		}
		if byName[v.Group] == nil {
			byName[v.Group] = &group{r: r, name: v.Group}
		}
		g := byName[v.Group]
		add(g, v.Addr())
		if g.hooks = r.hooks; len(v.Require) == 0 {
			g.fitness = ""
		}
	}
	for _, addr := range slices.SortedFunc(maps.Keys(before), netip.Addr.Compare) {
		if !r.vips[addr] && r.served[addr] {
			add(before[addr], addr)
		}
	}
	for _, g := range byName {
		g.reconfigured()
	}
}

// reconfigured follows a change of the group's addresses or hooks.
func (g *group) reconfigured() {
	served := g.served()
	g.serving = len(served)
	switch {
	case g.serving == 0:
		g.reset()
	case g.arriving == nil:
		g.acquired = served
	}
	g.prepare = timeoutOf(g.concerned(config.HookPreRelease))
	for _, addr := range g.addrs {
		g.prepare = max(g.prepare, timeoutOf(g.r.concernedLocked(config.HookPreRelease, addr)))
	}
	if g.prepare > 0 {
		g.prepare += departureWait
	}
}

// concerned returns the hooks for an event of the group.
func (g *group) concerned(kind config.HookEvent) []config.Hook {
	return slices.DeleteFunc(slices.Clone(g.hooks), func(h config.Hook) bool { return !h.ConcernsGroup(kind, g.name) })
}

// served returns the group's addresses that this host serves.
func (g *group) served() []netip.Addr {
	return slices.DeleteFunc(slices.Clone(g.addrs), func(addr netip.Addr) bool { return !g.r.served[addr] })
}

// reset notes that this host serves nothing of the group.
func (g *group) reset() {
	g.stopArriving()
	g.acquired, g.prepared = nil, false
}

func (g *group) stopArriving() {
	if g.arriving != nil {
		g.arriving.Stop()
		g.arriving = nil
	}
}

// job returns the group's event that follows from e, an event of one of its addresses.
func (g *group) job(e Event, addrs []netip.Addr) *job {
	return &job{Event: Event{Kind: e.Kind, Node: e.Node, Reason: e.Reason, PreviousNode: e.PreviousNode}, group: g, addrs: addrs}
}

// on handles an event of one of the group's addresses, other than pre_release.
func (g *group) on(e Event) {
	switch {
	case e.sort() == fitness:
		if g.fitness != e.Kind {
			g.fitness = e.Kind
			g.r.enqueue(g.job(e, slices.Clone(g.addrs)))
		}
	case e.Still:
		if g.prepared {
			g.acquire(e)
		}
	case e.Kind == config.HookAcquired:
		g.onArrived(e)
	default:
		g.onLeft(e)
	}
}

// onArrived runs the acquired hooks when the last address has arrived, or is overdue.
func (g *group) onArrived(e Event) {
	switch {
	case g.serving == len(g.addrs):
		g.acquire(e)
	case g.arriving == nil:
		var timer *time.Timer
		timer = time.AfterFunc(arrivalWait, func() {
			g.r.mu.Lock()
			defer g.r.mu.Unlock()
			if g.arriving == timer {
				g.acquire(e)
			}
		})
		g.arriving = timer
	}
}

func (g *group) acquire(e Event) {
	g.reset()
	g.acquired = g.served()
	g.r.enqueue(g.job(e, g.acquired))
}

// onLeft runs the hooks for the end of the group when its last address has left. If one has just failed and
// the others follow it, that failure is the event.
func (g *group) onLeft(e Event) {
	if !g.r.vips[e.Address] {
		delete(g.r.groups, e.Address)
		g.addrs = slices.DeleteFunc(g.addrs, func(addr netip.Addr) bool { return addr == e.Address })
	}
	if e.Kind != config.HookReleased {
		g.failure, g.failedAt = e, time.Now()
	}
	if g.serving > 0 {
		g.departIfComplete()
		return
	}
	if time.Since(g.failedAt) < arrivalWait+g.prepare {
		e = g.failure
	}
	if g.acquired != nil {
		g.r.enqueue(g.job(e, g.acquired))
	}
	g.failedAt = time.Time{}
	g.reset()
}

// departure is the addresses of a group that are about to leave. Once all that are served wait, their
// pre_release hooks and the group's run, and each address waits for all of them: they leave together.
type departure struct {
	waiting  map[netip.Addr]*job
	complete chan struct{}
	ended    []<-chan struct{} // of all jobs; set before complete is closed
}

// join adds an address to the departure of its group.
func (g *group) join(j *job) *departure {
	if g.departure == nil {
		g.departure = &departure{waiting: map[netip.Addr]*job{}, complete: make(chan struct{})}
	}
	d := g.departure
	d.waiting[j.Address] = j
	g.departIfComplete()
	return d
}

func (g *group) departIfComplete() {
	d := g.departure
	if d == nil || g.serving == 0 || len(d.waiting) < g.serving {
		return
	}
	served := g.served()
	if slices.ContainsFunc(served, func(addr netip.Addr) bool { return d.waiting[addr] == nil }) {
		return
	}
	if first := d.waiting[served[0]]; g.acquired != nil {
		j := g.job(first.Event, served)
		j.ctx, g.prepared = first.ctx, true
		d.ended = append(d.ended, g.r.enqueueAwaited(j))
	}
	for _, addr := range served {
		d.ended = append(d.ended, g.r.enqueueAwaited(d.waiting[addr]))
	}
	g.departure = nil
	close(d.complete)
}

// await waits for the rest of the group of an address that is about to leave, and returns the ends of
// the jobs to wait for. An address that leaves alone has only its own.
func (g *group) await(ctx context.Context, d *departure, j *job) []<-chan struct{} {
	select {
	case <-d.complete:
	case <-time.After(departureWait):
	case <-ctx.Done():
	}
	g.r.mu.Lock()
	defer g.r.mu.Unlock()
	if g.departure != d {
		return d.ended
	}
	if delete(d.waiting, j.Address); !g.r.served[j.Address] {
		return nil
	}
	return []<-chan struct{}{g.r.enqueueAwaited(j)}
}
