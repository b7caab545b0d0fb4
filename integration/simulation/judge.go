package simulation

import (
	"cmp"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/internal/testkit/availability"
	"github.com/consul-vip/consul-vip/lease/state"
)

// judge checks that every address is served when it can be, and moves only for a cause. Faults report their causes to
// it, and one goroutine looks at the cluster ten times a second.
type judge struct {
	c *cluster

	mu      sync.Mutex // guards all following fields; taken before the cluster's
	cases   map[netip.Addr]*judged
	hits    []*hit        // that may still have an effect
	pending bool          // an address that can be served was down at the last look
	led     time.Duration // when Consul was last seen with a leader
}

// judged is what the judge remembers of an address.
type judged struct {
	availability.Judge
	settings availability.Settings // as of the latest cause
	moves    int
	down     bool
	checked  bool          // the bound relies on the host check
	owner    *host         // that answered last
	gaveWay  bool          // that host's outage has explained a move
	waiver   limit         // of the latest call of Waive
	excused  map[int]limit // the faults that have needed an excuse, by number
	right    *right        // nil: no owner is owed the address

	// Moves that the members decide by themselves: see isOwnMove.
	ownMoves  int           // since the latest cause
	ownRecord uint64        // the index of the last one's record
	ownBegan  time.Duration // when the last one of its group began, or 0
}

func newJudge(c *cluster) *judge {
	j := &judge{c: c, cases: map[netip.Addr]*judged{}}
	for _, addr := range c.addrs {
		j.cases[addr] = &judged{excused: map[int]limit{}}
	}
	return j
}

// upheaval notes that the members change without a fault, as at the start.
func (j *judge) upheaval() {
	j.add(hit{name: "the start", cause: availability.NoConsul, blocks: true, ending: true})
	j.finish(0)
}

// begin begins a fault, and returns what ends it. One that comes alone gives the owners the right to their addresses,
// unless it is about them.
func (j *judge) begin(f fault) (undo func(), began hit) {
	began = j.c.hitOf(f)
	j.add(began)
	j.grantRights(f)
	return f.kind.begin(j.c, f), began
}

// end ends a fault. That is a cause like any other, if there is something to undo.
func (j *judge) end(began hit, undo func()) {
	switch {
	case began.onlyConsul():
		began.ending = true
		j.add(began)
	case undo != nil || began.blocks:
		j.add(began.end())
	}
	if undo != nil {
		undo()
	}
	j.finish(began.fault)
}

// then notes a further step of a fault, at a host or with nil at any.
func (j *judge) then(f fault, cause availability.Cause, h *host) {
	j.add(hit{fault: -f.number, cause: cause, host: h})
	j.finish(-f.number)
}

// again notes that a fault which goes from host to host has reached one. That is a cause of its own.
func (j *judge) again(f fault, h *host) { j.add(hit{fault: f.number, cause: f.kind.cause, host: h}) }

// step lets an owner fail in an outage, and waits until every address is served that can be. If the outage comes
// alone, that failure has the bound of its own cause.
func (j *judge) step(f fault, cause availability.Cause, begin func()) {
	alone := j.c.alone.Load()
	if alone {
		j.awaitServed()
	}
	j.mu.Lock()
	outage := slices.DeleteFunc(slices.Clone(j.hits), func(h *hit) bool { return !h.onlyConsul() })
	j.mu.Unlock()
	if alone && j.c.quietFor(stepQuiet) {
		j.forget(outage...)
	}
	j.add(hit{fault: f.number, cause: cause, host: j.c.at(f)})
	begin()
	if alone {
		j.awaitServed()
	}
}

// stepQuiet is how long before a step nothing may have moved, so that the standbys know the owner.
const stepQuiet = 4 * time.Second

// quietFor reports whether no address has been bound lately.
func (c *cluster) quietFor(d time.Duration) bool {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	for _, k := range c.net.kernels {
		for _, a := range k.addresses {
			if c.log.elapsed()-a.added < d {
				return false
			}
		}
	}
	return true
}

func (j *judge) grantRights(f fault) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for addr, a := range j.cases {
		a.right = nil
		if j.c.alone.Load() && !f.kind.scripted() && (f.kind.sparesOwners || f.kind.cause == availability.Harmless) {
			a.right = j.c.rightTo(addr)
		}
	}
}

// forget ends the excuses of earlier faults, but for some hits, so that they do not cover the next one.
func (j *judge) forget(but ...*hit) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.hits = but
	for addr, a := range j.cases {
		a.Forget()
		if a.ownBegan != 0 { // that move may still be under way
			a.Disturb(a.ownBegan, availability.TakeBack, j.c.settings(addr, availability.TakeBack), availability.MovesAlone)
		}
		for _, h := range but {
			delete(h.struck, addr)
		}
	}
}

// revoke ends the right of the owners of some addresses.
func (j *judge) revoke(addrs ...netip.Addr) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, addr := range addrs {
		j.cases[addr].right = nil
	}
}

// run looks at the cluster until stop closes.
func (j *judge) run(stop <-chan struct{}) {
	every(settleStep, stop, func() {
		j.mu.Lock()
		defer j.mu.Unlock()
		j.pending = false
		j.c.outages.follow(j.c)
		j.expire()
		j.noteLeader()
		moves, recovering := j.c.moves(), j.c.recovering()
		for _, addr := range j.c.addrs {
			if err := j.look(addr, j.cases[addr], moves[addr], recovering); err != nil && !j.c.failures.any() {
				j.c.violate("%s %v", addr, err)
			}
		}
	})
}

// noteLeader counts Consul's return as a cause for the addresses whose holds it may have been too late for.
func (j *judge) noteLeader() {
	if !j.c.consul.Leader() {
		return
	}
	now := j.c.log.elapsed()
	for addr, a := range j.cases {
		if now-j.led <= a.settings.WithoutConsul() || j.led == 0 || (j.c.outages.inEffect(addr) && a.Settled(now)) {
			continue
		}
		j.charge(addr, availability.Return, availability.MovesAlone)
		if j.c.hasOrphanedSession() { // it may hold the lock or be handed it, as after a kill
			j.charge(addr, availability.DeadProcess, 0)
		}
	}
	j.led = now
}

func (j *judge) look(addr netip.Addr, a *judged, moves int, recovering bool) error {
	now := j.c.log.elapsed()
	if a.right != nil && !a.right.holds(j.c, a.settings) {
		a.right = nil
	}
	blocker := j.blocker(addr)
	sight, limited := j.c.sightOf(addr, a.right, blocker)
	down, moved := !sight.Served && sight.Servable, moves != a.moves
	j.noteOwnMove(addr, a)
	if j.c.outages.takeExpiry(j.c.keys.Lock(addr.String())) && !j.c.vipOf(addr).KeepOnOutage {
		j.charge(addr, availability.LockLost, availability.MovesAlone)
	}
	if moved || (!sight.Served && !a.down) {
		j.explain(addr, a)
	}
	j.spread(addr)
	if blocker != noLimit || recovering { // a back-off may end at any moment
		a.waiver = cmp.Or(blocker, backOff)
		a.Waive(now, availability.Handover, a.settings.Bound(availability.Handover))
	}
	if limited != noLimit {
		j.noteExcuse(addr, a, limited)
	}
	for ; a.moves < moves; a.moves++ {
		waived, err := a.Moved(now)
		if err != nil {
			return err
		}
		if waived {
			j.noteExcuse(addr, a, a.waiver)
		}
	}
	cause, at, bound := a.Excused()
	if a.down && sight.Served {
		stats.served(cause, now-at, bound)
	}
	if down && a.checked && j.c.lineChanges() {
		j.charge(addr, availability.DeadHost, 0)
	}
	a.gaveWay = a.gaveWay && !moved && j.c.outages.of(a.owner).outage.GivesWay(now)
	a.down, a.owner, j.pending = down, cmp.Or(j.c.ownerOf(addr), a.owner), j.pending || down
	return a.Look(now, sight, a.settings)
}

// explain looks for a cause that no fault has announced, when an address has just moved or gone down.
func (j *judge) explain(addr netip.Addr, a *judged) {
	now := j.c.log.elapsed()
	j.noteBystander(addr)
	if j.c.base.MaxARPRate > 0 && a.Settled(now) && (j.c.vipOf(addr).PreemptDelay > 0 || len(j.c.groupOf(addr)) > 1) {
		j.charge(addr, availability.Handover, 0) // under the cap the record of an own move follows the unbind
	}
	if j.c.followsGroup(addr, a.owner) {
		j.charge(addr, availability.Handover, availability.MovesAlone)
	}
	if j.c.returnsToHolder(addr) {
		j.charge(addr, availability.Handover, availability.MovesAlone)
	}
	waited := j.c.failsOver(addr) || (j.c.vipOf(addr).KeepOnOutage && a.Settled(now)) // for a keeper, after a severe outage
	if !a.gaveWay && waited && j.c.outages.of(a.owner).outage.GivesWay(now) && slices.ContainsFunc(j.c.hosts, j.c.reachesConsul) {
		a.gaveWay = true
		j.charge(addr, availability.Handover, availability.MovesAlone)
	}
}

// noteExcuse notes that only a limit of the product allows what an address does, for the faults that affect it:
// those that last, and those whose bounds do.
func (j *judge) noteExcuse(addr netip.Addr, a *judged, l limit) {
	for _, h := range j.hits {
		lasts := h.over == 0 && (h.onlyConsul() || h.struck[addr] && (h.blocks || j.c.concerns(h, addr)))
		if lasts || j.c.log.elapsed() < h.until[addr] {
			a.excused[h.fault] = cmp.Or(a.excused[h.fault], l)
		}
	}
}

// needed returns a limit that a fault has needed as an excuse for one of some addresses.
func (j *judge) needed(f fault, addrs []netip.Addr) (l limit) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, addr := range addrs {
		l = cmp.Or(l, j.cases[addr].excused[f.number], j.cases[addr].excused[-f.number])
	}
	return l
}

// noteOwnMove counts a move that the members decide by themselves as a cause. It may come long after a fault, but each
// one brings an address to a better host, so there are fewer than hosts.
func (j *judge) noteOwnMove(addr netip.Addr, a *judged) {
	index := j.c.ledger.ownMove(j.c.keys.Lock(addr.String()))
	if index == a.ownRecord {
		return
	}
	if j.c.leavesForCoverage(addr) {
		a.ownRecord = index
		return
	}
	// An attempt at an address that no host can serve changes the shares for a second, and longer under the cap or if
	// Consul is late.
	delay := j.c.vipOf(addr).PreemptDelay
	attempts := j.c.nuisances.has(unservable) && delay > 0 && (j.c.base.MaxARPRate > 0 || delay <= sec+2*j.c.nuisances.consulDelay())
	a.ownRecord, a.ownMoves = index, a.ownMoves+1
	if a.ownMoves <= len(j.c.hosts) || attempts {
		for _, other := range j.c.groupOf(addr) {
			o := j.cases[other]
			o.ownBegan = j.c.log.elapsed()
			if o.checked && !o.Settled(o.ownBegan) { // the ranking changes just as a host falls silent
				o.settings.HostCheck = 0
				o.Disturb(o.ownBegan, availability.DeadLink, o.settings, 0)
			}
			if other == addr {
				j.charge(addr, availability.TakeBack, availability.MovesAlone)
			} else if o.Settled(o.ownBegan) {
				j.charge(other, availability.TakeBack, 0)
			}
		}
	}
}

// awaitServed waits until every address is served that can be. A fault that lasts so long cannot hide a late takeover.
func (j *judge) awaitServed() {
	for pending := true; pending && !j.c.failures.any(); {
		time.Sleep(2 * settleStep)
		j.mu.Lock()
		pending = j.pending
		j.mu.Unlock()
	}
}

// isOwnMove reports whether an owner has begun to hand an address to a better placed host, or to the rest of its group.
func isOwnMove(r state.Record) bool {
	reasons := []string{state.ErrPreempted.Error(), state.ErrApart.Error(), state.ErrPartial.Error()}
	return r.State == state.RecordHandover && slices.Contains(reasons, r.Reason)
}

// leavesForCoverage reports whether an address has just left for a host that can serve more of its group, and had no part
// of it. That needs a fault. A group that was apart has to gather, whichever reason the record gives.
func (c *cluster) leavesForCoverage(addr netip.Addr) (leaves bool) {
	r, group := c.ledger.lock(c.keys.Lock(addr.String())).Record, c.groupOf(addr)
	partial := r.Reason == state.ErrPartial.Error() || (r.Moved != nil && r.Moved.Reason == state.ErrPartial.Error())
	to := c.named(r.Node)
	if !partial || to == nil {
		return partial
	}
	c.locked(func() {
		leaves = !slices.ContainsFunc(group, func(other netip.Addr) bool {
			a := to.kernel.addresses[other]
			return a != nil && c.log.elapsed()-a.added > 2*settleStep // else it came with this move
		})
	})
	return leaves
}

// every calls do at an interval until stop closes.
func every(interval time.Duration, stop <-chan struct{}, do func()) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			do()
		case <-stop:
			return
		}
	}
}
