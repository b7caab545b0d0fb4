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
	// departureWait is how long an address that is about to leave waits for the rest of its group. When the whole
	// group moves, all its addresses start to leave at the same moment.
	departureWait = 200 * time.Millisecond
	// contestsApart is the time within which the addresses of a group report the end of the same contest.
	contestsApart = 2 * time.Second
)

// group turns the events of a group's addresses into events of the group. The Runner's mutex guards it.
type group struct {
	r                 *Runner
	name              string
	addrs             []netip.Addr
	serving           int           // how many of addrs this host serves
	hooks             []config.Hook // from the latest configuration that had the group
	preReleaseTimeout time.Duration // how long the pre_release hooks of the group and its addresses may take

	hasLeft     bool         // it has left this host since the process started
	acquired    []netip.Addr // the addresses in its latest acquired event; nil after it has left
	arriving    *time.Timer  // runs while some addresses are missing
	departure   *departure   // nil unless addresses wait to leave
	preReleased bool         // pre_release has run since the latest acquired event
	contestedAt time.Time    // when a contest last repeated that event
	failure     Event        // the latest lost or conflict event of an address
	failedAt    time.Time
	fitness     config.HookEvent // the latest fit or unfit event
}

// setGroups replaces the groups. A reload causes no event. A removed address stays in its group until it has left
// this host. The caller holds mu.
func (r *Runner) setGroups(vips []config.VIP) {
	before := r.groups
	byName := map[string]*group{}
	for _, g := range before {
		g.addrs = nil
		byName[g.name] = g
	}
	r.groups = map[netip.Addr]*group{}
	add := func(g *group, addr netip.Addr) {
		r.groups[addr] = g
		g.addrs = append(g.addrs, addr)
	}
	for _, v := range vips {
		if v.Group == "" {
			continue
		}
		if byName[v.Group] == nil {
			byName[v.Group] = &group{r: r, name: v.Group}
		}
		g := byName[v.Group]
		add(g, v.Addr())
		g.hooks = r.hooks
		if len(v.Require) == 0 {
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

// reconfigured updates the group after its addresses or hooks have changed.
func (g *group) reconfigured() {
	served := g.served()
	g.serving = len(served)
	switch {
	case g.serving == 0:
		g.reset()
	case g.arriving == nil:
		g.acquired = served
	}
	g.preReleaseTimeout = totalTimeout(g.hooksFor(config.HookPreRelease))
	for _, addr := range g.addrs {
		g.preReleaseTimeout = max(g.preReleaseTimeout, totalTimeout(g.r.hooksForLocked(config.HookPreRelease, addr)))
	}
	if g.preReleaseTimeout > 0 {
		g.preReleaseTimeout += departureWait
	}
}

// hooksFor returns the hooks that match an event of the group.
func (g *group) hooksFor(kind config.HookEvent) []config.Hook {
	return slices.DeleteFunc(slices.Clone(g.hooks), func(h config.Hook) bool { return !h.ConcernsGroup(kind, g.name) })
}

// served returns the group's addresses that this host serves.
func (g *group) served() []netip.Addr {
	return slices.DeleteFunc(slices.Clone(g.addrs), func(addr netip.Addr) bool { return !g.r.served[addr] })
}

// reset clears the state of the group's ownership.
func (g *group) reset() {
	g.stopArriving()
	g.acquired = nil
	g.preReleased = false
}

func (g *group) stopArriving() {
	if g.arriving != nil {
		g.arriving.Stop()
		g.arriving = nil
	}
}

// job turns an event of one of the group's addresses into a job of the group.
func (g *group) job(e Event, addrs []netip.Addr) *job {
	return &job{Kind: e.Kind, Node: e.Node, Reason: e.Reason, PreviousNode: e.PreviousNode, group: g, addrs: addrs}
}

// onEvent handles an event of one of the group's addresses, other than pre_release.
func (g *group) onEvent(e Event) {
	switch {
	case e.category() == fitness:
		if g.fitness != e.Kind {
			g.fitness = e.Kind
			g.r.enqueue(g.job(e, slices.Clone(g.addrs)))
		}
	case e.category() == rebinding:
		if g.acquired != nil { // otherwise the group's acquired event is still to come
			g.r.enqueue(g.job(e, g.served()))
		}
	case e.Still:
		g.onStayed(e)
	case e.Done && g.arriving == nil && !g.hasLeft:
		g.acquired = g.served()
	case e.Kind == config.HookAcquired:
		g.onArrived(e)
	default:
		g.onLeft(e)
	}
}

// onStayed queues the group's acquired event again, once for all addresses that report the same move or contest.
func (g *group) onStayed(e Event) {
	switch {
	case g.preReleased:
		g.acquire(e)
	case e.Contested && g.acquired != nil && time.Since(g.contestedAt) > contestsApart:
		g.contestedAt = time.Now()
		g.acquire(e)
	}
}

// onArrived queues the group's acquired event when its last address has arrived, or after arrivalWait.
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

// onLeft queues the group's final event when its last address has left. If the addresses left because one of them
// was lost or had a conflict, the group reports that event instead of released.
func (g *group) onLeft(e Event) {
	if !g.r.vips[e.Address] {
		delete(g.r.groups, e.Address)
		g.addrs = slices.DeleteFunc(g.addrs, func(addr netip.Addr) bool { return addr == e.Address })
	}
	if e.Kind != config.HookReleased {
		g.failure = e
		g.failedAt = time.Now()
	}
	if g.serving > 0 {
		g.departIfComplete()
		return
	}
	if time.Since(g.failedAt) < arrivalWait+g.preReleaseTimeout {
		e = g.failure
	}
	if g.acquired == nil && g.arriving == nil && !g.hasLeft { // the previous process has acquired it
		g.acquired = slices.Clone(g.addrs)
	}
	if g.acquired != nil {
		g.r.enqueue(g.job(e, g.acquired))
	}
	g.failedAt = time.Time{}
	g.hasLeft = true
	g.reset()
}

// departure is a barrier for the addresses of a group that are about to leave. When all served addresses have
// joined, their pre_release hooks and the group's run. Each address waits for all these hooks, so that they leave
// together.
type departure struct {
	waiting  map[netip.Addr]*job
	complete chan struct{}
	ended    []<-chan struct{} // one for each job; set before complete is closed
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
		j.ctx = first.ctx
		g.preReleased = true
		d.ended = append(d.ended, g.r.enqueueAwaited(j))
	}
	for _, addr := range served {
		d.ended = append(d.ended, g.r.enqueueAwaited(d.waiting[addr]))
	}
	g.departure = nil
	close(d.complete)
}

// await waits for the rest of the group to join a departure, and returns the channels that close when its jobs are
// done. An address that leaves alone waits only for its own job.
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
	delete(d.waiting, j.Address)
	if !g.r.served[j.Address] {
		return nil
	}
	return []<-chan struct{}{g.r.enqueueAwaited(j)}
}
