package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

const (
	// preemptsFor is how long after a change a preemption may come: it may repeat a request, and cause another.
	preemptsFor = lateEffects + preemptDelay
	// ownMoves is how many moves an address may make by itself between two faults. The end of each
	// hold-off changes the ranking.
	ownMoves = 2 * hosts
	// pauseShows is how soon a steal after a pause shows at the client.
	pauseShows = time.Second
	// longPause is the pause of the machine after which an agent distrusts its session.
	longPause = 1250 * time.Millisecond
)

// look takes a sight, and returns what is wrong with it.
func (j *judge) look(now time.Duration, s sight) (problems []error) {
	before := j.last
	j.last = s
	j.notePause(now)
	j.noteProcesses(now, s.late-before.late)
	j.noteConsul(now, before)
	for i := range j.addrs {
		if err := j.lookAt(now, i); err != nil {
			problems = append(problems, fmt.Errorf("%s %w", vipOf(i), err))
		}
	}
	if !s.settled || slices.Contains(s.answers[:], "") || s.ranking != before.ranking || s.answers != before.answers {
		j.stir(now, 0)
	}
	j.forgetIfCalm(now)
	return problems
}

// notePause takes a machine that does not run for what the agents take it for: hosts that pause. A busy
// machine makes many short pauses, which nearly always move nothing, so they leave the cluster calm.
func (j *judge) notePause(now time.Duration) {
	if j.last.paused >= hostCheck {
		j.pauseEnds = now + pauseShows
	}
	if j.last.paused < longPause {
		return
	}
	j.stir(now, lateEffects)
	j.waiveAll(now)
	for name := range j.last.hosts {
		j.mayExit[name] = true
	}
}

// noteConsul notes the hosts that are without Consul.
func (j *judge) noteConsul(now time.Duration, before sight) {
	if !j.last.anyConsul() {
		j.blackout = now
	} else if !before.anyConsul() { // from now on, another member may ask a keeper to give way
		for i := range j.addrs {
			j.addrs[i].harmed = j.addrs[i].harmed || j.addrs[i].disturbed
			j.addrs[i].lack = availability.Harmless
		}
	}
	for i := range j.addrs {
		j.followLack(now, i, before)
	}
	for name, host := range j.last.hosts {
		if host.lacksConsul() {
			j.stir(now, 0)
		}
		if host.outage {
			// An outage of all ends no process that may keep an address.
			j.mayExit[name] = j.mayExit[name] || !j.inOutageOfAll(name)
			j.stir(now, lateEffects)
			j.moves = [vips]int{}
		}
	}
}

func (h hostSight) lacksConsul() bool { return !h.consul || h.outage }

// inOutageOfAll reports whether the present outage of a host has begun during one of all hosts, or soon after it.
func (j *judge) inOutageOfAll(host string) bool {
	ofAll := func(h *hit) bool { return kinds[h.Kind].outage() }
	return j.during(ofAll) || slices.ContainsFunc(j.since, ofAll) && j.processes[host].contact < j.blackout+lateEffects
}

// lacking reports whether any such host is in service. One that is known not to be is no further cause.
func (j *judge) lacking(s sight, such func(hostSight) bool) bool {
	for name, host := range s.hosts {
		if such(host) && !j.disabled(name) {
			return true
		}
	}
	return false
}

// followLack charges an address with the hosts' lack of Consul: when it begins or changes, and when it ends. With
// failover, only what Consul reports moves the address.
func (j *judge) followLack(now time.Duration, i int, before sight) {
	a := &j.addrs[i]
	lacks, lacked := j.lacking(j.last, hostSight.lacksConsul), j.lacking(before, hostSight.lacksConsul)
	if !lacks && !lacked {
		return
	}
	owner, free, charged := j.last.hosts[a.owner], j.needsNoConsul(now, i), a.lack
	if free && lacks != lacked {
		j.beginAnew(now, i)
	}
	moves := 0
	switch {
	case owner.outage && !j.disabled(a.owner) && !free:
		a.lack, moves = availability.NoConsul, j.movesOf(i)
	case owner.outage && !j.disabled(a.owner) && owner.consul: // Serf has ended its session
		a.lack, moves = availability.Return, j.movesOf(i)
	case !lacks || free || a.Settled(now):
		a.lack = availability.Harmless
	case j.lacking(j.last, func(h hostSight) bool { return h.outage }): // a move may have to wait for any host
		a.lack = availability.NoConsul
	default:
		a.lack = availability.Return
	}
	switch {
	case a.lack == charged:
	case a.lack != availability.Harmless:
		j.charge(now, i, a.lack, moves)
	case !free && before.hosts[a.owner].outage && a.Settled(now): // an owner learns only now that its session has ended
		j.charge(now, i, availability.Return, j.movesOf(i))
	case !free && !lacks && !a.silent:
		j.charge(now, i, availability.Return, 0)
	}
}

func (s sight) anyConsul() bool {
	for _, host := range s.hosts {
		if host.consul {
			return true
		}
	}
	return false
}

// lookAt judges one address. A time without an answer is reported once.
func (j *judge) lookAt(now time.Duration, i int) (err error) {
	a, by := &j.addrs[i], j.last.answers[i]
	if now >= max(a.sharedUntil, a.movedAt+pauseShows) {
		a.previous = ""
	}
	a.gaveWay = a.gaveWay && j.processes[a.owner].outage.GivesWay(now)
	if j.last.shared[i] {
		a.sharedUntil = now + pauseShows
	}
	if now < a.sharedUntil && by == a.previous && by != "" { // while two hosts serve, only the outcome is judged
		by = a.owner
	}
	moved := by != "" && a.owner != "" && by != a.owner
	if moved || by == "" && !a.silent {
		j.explain(now, i)
	}
	j.spread(now, i)
	if j.blocked(i) {
		a.Waive(now, availability.Handover, j.settings(i).Bound(availability.Handover))
	}
	waived := false
	if moved && !a.reported {
		waived, err = a.Moved(now)
		if err != nil {
			err = fmt.Errorf("%w, from %s to %s", err, a.owner, by)
		}
	}
	if moved {
		a.previous, a.movedAt, a.gaveWay = a.owner, now, false
	}
	a.silent = by == ""
	if !a.silent {
		a.owner = by
	}
	seen := availability.Sight{
		Served:   by != "" && j.fit(by, i),
		Servable: j.servable(now, i),
		Owed:     j.keep && keeps(i) && !a.harmed && !j.last.anyConsul(),
	}
	if waived || !seen.Served && (!seen.Servable || j.blocked(i)) && j.couldBeServed(i) {
		for _, h := range j.active {
			h.excused[i] = true
		}
	}
	var s availability.Settings // of no use while it is served
	if !seen.Served {
		s = j.settings(i)
	}
	late := a.Look(now, seen, s)
	if !seen.Served && seen.Servable {
		j.worst.note(now, &a.Judge)
	}
	if late != nil && !a.reported {
		err = fmt.Errorf("%w; the last answer was by %s", late, a.owner)
	}
	a.reported = !seen.Served && (a.reported || late != nil)
	return err
}

// explain looks for a cause that is no fault, when an address has just moved or fallen silent.
func (j *judge) explain(now time.Duration, i int) {
	var cause availability.Cause
	switch {
	case now < j.pauseEnds:
		cause = availability.DeadHost
	case j.moves[i] < ownMoves && j.movesByItself(now, i):
		cause = availability.Handover
		j.moves[i]++
	case j.givesWay(now, i):
		cause = availability.Handover
	default:
		return
	}
	j.addrs[i].harmed = true
	j.charge(now, i, cause, availability.MovesAlone)
	if j.maxARPRate > 0 { // it may need a proof, or wait for others
		j.charge(now, i, availability.LockLost, 0)
	}
}

// blocked reports whether a fault is under way during which an address need not be served.
func (j *judge) blocked(i int) bool {
	return j.during(func(h *hit) bool {
		_, struck := h.struck[i]
		return effects[h.Kind].blocks && (struck || h.charged[i])
	})
}

// movesByItself reports whether an address may be following a rule of its own: it preempts after a change,
// or it joins the rest of its group.
func (j *judge) movesByItself(now time.Duration, i int) bool {
	if i == pairFirst || i == pairSecond {
		other := j.addrs[pairFirst+pairSecond-i]
		return j.last.answers[i] == other.owner && !other.silent
	}
	return settings(i) == preempts && now < j.stirred+preemptsFor
}

// servable reports whether an address can be served.
func (j *judge) servable(now time.Duration, i int) bool {
	return now >= j.addrs[i].contested && j.servableBy(i, func(host string) bool { return j.last.hosts[host].consul || j.mayStandIn(host, i) })
}

// couldBeServed reports whether an address could be served if the product had no limits.
func (j *judge) couldBeServed(i int) bool { return j.servableBy(i, func(string) bool { return true }) }

// servableBy reports whether such a member is fit and eligible and reaches the client, and nobody else has the address.
func (j *judge) servableBy(i int, such func(host string) bool) bool {
	if j.during(func(h *hit) bool {
		return h.Kind == SwitchStall || h.VIP == i && (h.Kind == ForeignHost || h.Kind == ConsulLock)
	}) {
		return false
	}
	for name, host := range j.last.hosts {
		withheld := j.during(func(h *hit) bool {
			return together(i, h.VIP) && (h.Kind == Pin && h.host != name || h.Kind == Reload && h.host == name) ||
				h.Kind == ServiceLeaves && h.VIP == i && h.host == name
		})
		if host.running() && such(name) && !j.disabled(name) && !withheld && j.fit(name, i) {
			return true
		}
	}
	return false
}

// disabled reports whether a fault keeps a host from taking any address.
func (j *judge) disabled(host string) bool {
	return j.during(func(h *hit) bool { return h.host == host && effects[h.Kind].disables })
}

// fit reports whether the service behind an address works on a host. A service cannot leave a Consul agent
// that is down.
func (j *judge) fit(host string, i int) bool {
	return !j.during(func(h *hit) bool {
		return h.host == host && (h.Kind == ServiceDown && requires(i) || h.Kind == ServiceLeaves && h.VIP == i && j.last.hosts[host].consul)
	})
}
