package simulation

import (
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/internal/testkit/availability"
	"github.com/consul-vip/consul-vip/lease/state"
)

// judge checks that every address is served when it can be, and moves only for a cause. Faults report their causes to
// it, and one goroutine looks at the cluster ten times a second.
type judge struct {
	c      *cluster
	scenes atomic.Int32 // faults that are a sequence of several, and have not finished it

	mu      sync.Mutex // guards all following fields; taken before the cluster's
	cases   map[netip.Addr]*judged
	pending bool          // an address that can be served was down at the last look
	led     time.Duration // when Consul was last seen with a leader
}

// judged is what the judge remembers of an address.
type judged struct {
	availability.Judge
	settings availability.Settings // as of the latest cause
	moves    int
	down     bool
	passedOn bool   // since the latest cause: see notePassedOn
	right    *right // nil: no owner is owed the address

	// Moves that the members decide by themselves: see isOwnMove.
	ownMoves  int           // since the latest cause
	ownRecord uint64        // the index of the last one's record
	ownBegan  time.Duration // when the last one of its group began, or 0
}

func newJudge(c *cluster) *judge {
	j := &judge{c: c, cases: map[netip.Addr]*judged{}}
	for _, addr := range c.addrs {
		j.cases[addr] = &judged{}
	}
	return j
}

// disturb notes a cause for all addresses: a process that exits because of one hands over the others. Unless a fault
// comes alone, its cause counts as one of several.
func (j *judge) disturb(cause availability.Cause) {
	if !j.c.alone.Load() {
		cause = availability.Several
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	for addr, a := range j.cases {
		a.settings, a.ownMoves, a.passedOn = j.c.settings(addr, cause), 0, false
		a.Disturb(j.c.log.elapsed(), cause, a.settings)
	}
}

// begin begins a fault. One that comes alone gives the owners the right to their addresses, unless it is about them.
// One without a cause of its own may be a sequence of faults, and counts until the last.
func (j *judge) begin(f fault) (end func()) {
	j.disturb(f.kind.cause)
	j.grantRights(f)
	if f.kind.cause == availability.Several {
		defer j.disturb(availability.Several)
		j.scenes.Add(1)
		defer j.scenes.Add(-1)
	}
	return f.kind.begin(j.c, f)
}

// step lets one fault of a sequence happen, and waits until every address is served that can be. If the sequence
// comes alone, that fault has the bound of its own cause.
func (j *judge) step(cause availability.Cause, begin func()) {
	if !j.c.alone.Load() {
		begin()
		return
	}
	j.awaitServed()
	j.scenes.Add(-1)
	defer j.scenes.Add(1)
	if j.c.quietFor(stepQuiet) {
		j.forget()
	}
	j.disturb(cause)
	begin()
	j.awaitServed()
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
		if j.c.alone.Load() && (f.kind.sparesOwners || f.kind.cause == availability.Harmless) {
			a.right = j.c.rightTo(addr)
		}
	}
}

// ends notes the end of a fault. What returns may be in any state, so only planned changes keep their cause.
func (j *judge) ends(f fault) {
	switch cause := f.kind.cause; cause {
	case availability.Harmless, availability.Handover, availability.FailedCheck:
		j.disturb(cause)
	default:
		j.disturb(availability.Several)
	}
}

// forget ends the excuses of earlier faults, so that they do not cover the next one.
func (j *judge) forget() {
	j.mu.Lock()
	defer j.mu.Unlock()
	for addr, a := range j.cases {
		a.Forget()
		if a.ownBegan != 0 { // that move may still be under way
			a.Disturb(a.ownBegan, availability.TakeBack, j.c.settings(addr, availability.TakeBack))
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
		if now-j.led > a.settings.WithoutConsul() && j.led != 0 {
			a.settings.Proofs = j.c.settings(addr, availability.Return).Proofs
			a.Disturb(now, availability.Return, a.settings)
			if j.c.hasOrphanedSession() { // it may hold the lock or be handed it, as after a kill
				a.Disturb(now, availability.DeadProcess, a.settings)
			}
		}
	}
	j.led = now
}

func (j *judge) look(addr netip.Addr, a *judged, moves int, recovering bool) error {
	now := j.c.log.elapsed()
	j.noteOwnMove(addr, a)
	if j.scenes.Load() > 0 {
		a.Disturb(now, availability.Several, a.settings)
	}
	if recovering { // a back-off may end at any moment
		a.Disturb(now, availability.Handover, a.settings)
	}
	moved := moves != a.moves
	if moved {
		a.moves = moves
		if err := a.Moved(now); err != nil {
			return err
		}
	}
	if a.right != nil && !a.right.holds(j.c, a.settings) {
		a.right = nil
	}
	sight := j.c.sightOf(addr, a.right)
	down := !sight.Served && sight.Servable
	if cause, at, bound := a.Excused(); a.down && sight.Served {
		stats.served(cause, now-at, bound)
	}
	if down && !a.down && j.c.base.MaxARPRate > 0 && (j.c.vipOf(addr).PreemptDelay > 0 || len(j.c.groupOf(addr)) > 1) {
		a.Disturb(now, availability.Handover, a.settings) // under the cap the record of an own move follows the unbind
	}
	if down && moved {
		a.notePassedOn(now)
	}
	if down && !a.down && a.MayGiveWay(now) && j.c.failsOver(addr) {
		a.Disturb(now, availability.Handover, a.settings) // the holder of the lock has told the keeper to give way
	}
	if cause, at, _ := a.Excused(); down && cause == availability.DeadHost && j.c.lineChanges() {
		a.settings.HostCheck = 0
		a.Disturb(at, cause, a.settings)
	}
	a.down, j.pending = down, j.pending || down
	return a.Look(now, sight, a.settings)
}

// notePassedOn notes that a successor has had the address for a moment, and has let it go. That is a second handover,
// as when a move is revoked before a late watch has shown it to the successor. One cause explains only one.
func (a *judged) notePassedOn(now time.Duration) {
	if cause, at, bound := a.Excused(); cause == availability.Handover && now <= at+bound && !a.passedOn {
		a.passedOn = true
		a.Disturb(now, cause, a.settings)
	}
}

// noteOwnMove counts a move that the members decide by themselves as a cause. It may come long after a fault, but each
// one brings an address to a better host, so there are fewer than hosts.
func (j *judge) noteOwnMove(addr netip.Addr, a *judged) {
	index := j.c.ledger.ownMove(j.c.keys.Lock(addr.String()))
	if index == a.ownRecord {
		return
	}
	// An attempt at an address that no host can serve changes the shares for a second, and longer if Consul is late.
	delay := j.c.vipOf(addr).PreemptDelay
	attempts := j.c.nuisances.has(unservable) && delay > 0 && delay <= sec+2*j.c.nuisances.consulDelay()
	a.ownRecord, a.ownMoves = index, a.ownMoves+1
	if a.ownMoves <= len(j.c.hosts) || attempts {
		for _, other := range j.c.groupOf(addr) {
			o := j.cases[other]
			o.ownBegan = j.c.log.elapsed()
			o.Disturb(o.ownBegan, availability.TakeBack, j.c.settings(other, availability.TakeBack))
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
	return r.State == state.RecordHandover && (r.Reason == state.ErrPreempted.Error() || r.Reason == state.ErrApart.Error())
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
