package main

import (
	"errors"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

const (
	// calmTime is how long all must have been settled before nothing that happened excuses anything:
	// a check must rise, and a preemption must begin.
	calmTime = preemptDelay + 500*time.Millisecond
	// lateEffects is the same after a host was away or without Consul. An agent may pause for 5 s before
	// it repeats a request, and a stolen lock cannot be stolen again for as long.
	lateEffects = 7 * time.Second
)

// sight is what chaos sees at one moment.
type sight struct {
	answers [vips]string // the host that answers the client, or ""
	shared  [vips]bool   // more than one kernel has the address
	hosts   map[string]hostSight
	settled bool          // see watch.steady
	ranking string        // changes with the members and the holders of the locks
	paused  time.Duration // for how long the machine has hardly run
	late    time.Duration // the sum of the machine's stalls, which the judge's clock leaves out
}

// hostSight is what chaos sees of one host.
type hostSight struct {
	pid    int // of its instance; 0 if none runs
	member bool
	consul bool // its Consul agent reaches a leader, who takes the host for alive
	outage bool // it has been without Consul in a way that may end its session
}

func (h hostSight) running() bool { return h.pid != 0 }

// hit is a fault that has begun.
type hit struct {
	Fault
	host   string
	alone  bool                       // it found all calm
	struck map[int]availability.Cause // the addresses that it has disturbed
	over   time.Duration              // when it has ended; 0: it lasts

	charged [vips]bool // the addresses whose bounds include it, since they were last settled
	excused [vips]bool // those that have needed a limit of the product as an excuse
}

// judge judges availability: each time without an answer, each move and each exit needs a cause, and must
// come within that cause's bound. The bounds of faults that meet add up. It does no I/O and reads no clock. Not safe
// for concurrent use.
type judge struct {
	options
	addrs     [vips]address
	last      sight
	worst     worstWaits
	processes map[string]process // by host

	judged, judgedFailover availability.Share // of the faults that have ended

	active    []*hit
	stirred   time.Duration // when anything last changed
	blackout  time.Duration // when no host had Consul last
	calmAt    time.Duration
	pauseEnds time.Duration // until when the last pause of the machine explains a move
	moves     [vips]int     // that each address has made by itself since the last fault

	// Since all was last calm:
	since   []*hit          // the faults
	several bool            // faults have overlapped
	mayExit map[string]bool // by host
}

// address is what the judge knows of one address.
type address struct {
	episode
	owner       string // the host that answered last
	previous    string // the owner before that, while it may still answer
	movedAt     time.Duration
	sharedUntil time.Duration // until then the client may get answers from two hosts
	silent      bool          // none does now
	reported    bool          // that it is down
	meetings    int           // with a stranger, at most
	contested   time.Duration // the end of the backoff after that
	gaveWay     bool          // the owner's outage has explained a move
}

// episode is what has happened to an address since all was last calm.
type episode struct {
	availability.Judge
	disturbed bool
	harmed    bool               // by more than one outage of Consul
	checked   bool               // the bound relies on the host check
	lack      availability.Cause // with which the hosts' lack of Consul has been charged
}

// newJudge returns a judge for a cluster that has just started.
func newJudge(o options) *judge {
	j := &judge{options: o, mayExit: make(map[string]bool), processes: make(map[string]process), worst: make(worstWaits)}
	j.stir(0, j.calmTime())
	j.waiveAll(0)
	return j
}

// calmTime is longer under the cap, where a move within dead_man of a takeover needs a proof.
func (j *judge) calmTime() time.Duration {
	if j.maxARPRate > 0 {
		return orphanLimit
	}
	return calmTime
}

// stir notes a change, after which all is calm no sooner than in some time.
func (j *judge) stir(now, in time.Duration) {
	j.stirred, j.calmAt = now, max(j.calmAt, now+in, now+j.calmTime())
}

// calm reports whether nothing that has happened may still have an effect.
func (j *judge) calm(now time.Duration) bool { return len(j.active) == 0 && now >= j.calmAt }

// forgetIfCalm ends all excuses once all is calm.
func (j *judge) forgetIfCalm(now time.Duration) {
	if !j.calm(now) {
		return
	}
	j.since, j.several = nil, false
	clear(j.mayExit)
	for i := range j.addrs {
		j.addrs[i].episode = episode{}
	}
}

// begin notes a fault that is about to hit a host or an address.
func (j *judge) begin(now time.Duration, f Fault, host string) *hit {
	j.forgetIfCalm(now)
	// "consul lock" deletes the key again until it wins, which may hit one owner after the other.
	h := &hit{Fault: f, host: host, alone: j.calm(now) && f.Kind != ConsulLock, struck: make(map[int]availability.Cause)}
	j.several = j.several || !h.alone
	j.active, j.since = append(j.active, h), append(j.since, h)
	j.aim(h)
	j.strike(now, h, false)
	return h
}

// end notes that a fault is over, which is a cause too.
func (j *judge) end(now time.Duration, h *hit) {
	h.over = now
	j.count(h)
	j.strike(now, h, true)
	j.active = slices.DeleteFunc(j.active, func(other *hit) bool { return other == h })
	if a := &j.addrs[h.VIP]; h.Kind == ForeignClaim || h.Kind == ForeignHost {
		a.meetings = meetingsAfter(a.meetings, h.Lasts)
		a.contested = now + backoff(a.meetings)
	}
	if kinds[h.Kind].consul || h.Kind == LinkDown || h.Kind == NoDescriptors {
		j.stir(now, lateEffects)
	}
}

// aim notes which addresses a fault disturbs, and which process it may end.
func (j *judge) aim(h *hit) {
	e := effects[h.Kind]
	for i, a := range j.addrs {
		switch {
		case e.scope == everyAddress,
			e.scope == ofHost && a.owner == h.host,
			e.scope == checked && a.owner == h.host && requires(i),
			e.scope == itsAddress && together(i, h.VIP):
			h.struck[i] = e.cause
		}
	}
	switch {
	case e.scope == ofHost:
		j.mayExit[h.host] = j.mayExit[h.host] || e.exits
	case !e.exits, asked(h.VIP): // the loss of a pool's address ends no process
	case j.several: // the lock may be on its way to any host
		for name := range j.last.hosts {
			j.aimAtProcess(h, name)
		}
	default:
		j.aimAtProcess(h, j.addrs[h.VIP].owner)
	}
}

// aimAtProcess notes that a process may exit for one address, and so hand over its others.
func (j *judge) aimAtProcess(h *hit, host string) {
	j.mayExit[host] = true
	for i, a := range j.addrs {
		if _, struck := h.struck[i]; !struck && a.owner == host {
			h.struck[i] = availability.Handover
		}
	}
}

// count counts a fault that has ended.
func (j *judge) count(h *hit) {
	j.judged.Add(slices.Contains(h.excused[:], true))
	if !j.failover || j.maxARPRate > 0 {
		return
	}
	excused := false
	for i := range vips {
		excused = excused || h.excused[i] && j.failsOver(i)
	}
	j.judgedFailover.Add(excused)
}

// strike charges the beginning or the end of a fault to the addresses that it affects.
func (j *judge) strike(now time.Duration, h *hit, ends bool) {
	j.stir(now, 0)
	j.moves = [vips]int{}
	for i := range j.addrs {
		a := &j.addrs[i]
		if a.checked && !a.Settled(now) && j.crowded(i) { // the host check may give no verdict now
			j.charge(now, i, availability.DeadLink, 0)
		}
		cause, struck := h.struck[i]
		h.charged[i] = false
		if struck {
			j.chargeHit(now, i, h, cause, ends)
		}
		j.spread(now, i)
	}
}

// spread charges an address that is on its way with every recent fault, since it may meet any host.
func (j *judge) spread(now time.Duration, i int) {
	for _, h := range j.since {
		switch {
		case j.addrs[i].Settled(now):
			h.charged[i] = false
		case h.charged[i], h.over != 0 && now-h.over > 2*sessionTTL:
		case h.Kind == FrameLoss: // a proof takes longer
			j.chargeHit(now, i, h, availability.LockLost, false)
		case effects[h.Kind].scope != itsAddress || effects[h.Kind].exits || together(i, h.VIP):
			j.chargeHit(now, i, h, effects[h.Kind].cause, false)
		}
	}
}

func (j *judge) chargeHit(now time.Duration, i int, h *hit, cause availability.Cause, ends bool) {
	if cause == availability.Harmless {
		return
	}
	h.charged[i] = true
	if cause == availability.NoConsul && j.needsNoConsul(now, i) {
		j.beginAnew(now, i)
		return
	}
	moves := j.movesOf(i)
	if ends && effects[h.Kind].blocks { // nothing could be done about it until now
		j.charge(now, i, cause, moves)
	}
	if ends {
		cause = cause.End()
	}
	if cause == availability.Return && !j.crowded(i) { // the end of a fault, or a stall of the switch
		moves = 0
	}
	_, struck := h.struck[i]
	j.addrs[i].harmed = j.addrs[i].harmed || struck
	j.charge(now, i, cause, moves)
}

// beginAnew notes that an address which needs no Consul has lost or regained it. Only a move that is under way feels that.
func (j *judge) beginAnew(now time.Duration, i int) {
	if !j.addrs[i].Settled(now) {
		j.charge(now, i, availability.LockLost, 0)
	}
}

// charge adds a cause to the bound of an address.
func (j *judge) charge(now time.Duration, i int, c availability.Cause, moves int) {
	a, s := &j.addrs[i], j.settings(i)
	s.JustBound = slices.ContainsFunc(j.addrs[:], func(o address) bool { return o.owner == a.owner && now-o.movedAt < availability.AfterBind })
	a.disturbed = true
	a.checked = s.HostCheck > 0 && (c == availability.DeadHost || c == availability.DeadLink)
	a.Disturb(now, c, s, moves)
}

// crowded reports whether several faults are felt. With failover, an outage of Consul is not among them.
func (j *judge) crowded(i int) bool { return j.several && (!j.failsOver(i) || !j.aloneInOutage()) }

// movesOf returns how many moves of an address a fault explains now.
func (j *judge) movesOf(i int) int {
	if j.crowded(i) {
		return availability.MovesAmongOthers
	}
	return availability.MovesAlone
}

// waiveAll excuses all that the addresses do until every session has ended, or all is calm.
func (j *judge) waiveAll(now time.Duration) {
	for i := range j.addrs {
		a := &j.addrs[i]
		a.disturbed, a.harmed = true, true
		a.Waive(now, availability.Return, j.settings(i).Ceiling())
	}
}

// settings returns the settings of an address as things stand.
func (j *judge) settings(i int) availability.Settings {
	s := j.settingsOf(i)
	s.Lossy = j.during(func(h *hit) bool { return h.Kind == FrameLoss })
	s.Failover = j.failsOver(i) && (!j.last.anyConsul() || j.during(func(h *hit) bool { return kinds[h.Kind].outage() }))
	for other, a := range j.addrs {
		struck := j.during(func(h *hit) bool { _, ok := h.struck[other]; return ok })
		if vipOf(other).Is4() == vipOf(i).Is4() && (a.disturbed || struck) {
			s.Proofs++
		}
	}
	s.Announced = s.Proofs
	// Without the record, any member may have had the address.
	if j.several || j.during(func(h *hit) bool { return h.Kind == KeyDeleted || h.Kind == KeyOverwritten }) {
		s.Proofs *= hosts
	}
	if j.crowded(i) {
		s.HostCheck = 0
	}
	return s
}

// during reports whether such a fault is under way.
func (j *judge) during(such func(*hit) bool) bool { return slices.ContainsFunc(j.active, such) }

// exited returns an error if nothing explains that the process of a host has lost a lock or its session.
func (j *judge) exited(host string) error {
	if j.mayExit[host] {
		return nil
	}
	return errors.New("no fault explains that")
}
