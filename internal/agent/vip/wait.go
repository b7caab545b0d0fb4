package vip

import (
	"iter"
	"slices"
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/internal/agent/binding"
	"github.com/consul-vip/consul-vip/internal/agent/link"
	"github.com/consul-vip/consul-vip/internal/lib/latest"
	"github.com/consul-vip/consul-vip/internal/lib/printable"
	"github.com/consul-vip/consul-vip/internal/peer"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// wait says why this host does not serve an address that may be down. It is empty if there is nothing to wait for.
type wait string

// The waits of the lock's holder.
const (
	waitLink         wait = "the link is not up"
	waitReleased     wait = "the previous owner has not sent released"
	waitTTL          wait = "the previous owner's TTL has not passed"
	waitMiss         wait = "the host check has not confirmed that the previous owner is dead"
	waitProof        wait = "the proof of release is not complete"
	waitWitness      wait = "the previous owner is silent, but no witness answers"
	waitBudget       wait = "max_arp_rate delays the proof of release"
	waitRelease      wait = "another host still answers for the address"
	waitKeeper       wait = "the previous owner keeps the address, and has not given way"
	waitMember       wait = "another member serves the address without the lock"
	waitConfirmation wait = "Consul has not confirmed the lock"
	waitKernel       wait = "the kernel has not bound the address"
	waitAnnouncement wait = "max_arp_rate delays the first announcement"
	waitHooks        wait = "the first acquired hook has not succeeded"
)

// The waits of a standby.
const (
	waitConsul     wait = "Consul does not answer, or has created no session"
	waitDeadOwner  wait = "the owner's host does not answer, but still has the lock"
	waitSuccessor  wait = "the successor has not taken over"
	waitBackOff    wait = "the lock is free, and this host backs off after a failure"
	waitIneligible wait = "the lock is free, and this host is not eligible"
	waitFreeLock   wait = "the lock is free, and no member has acquired it yet"
)

const (
	// longWait is how long a wait lasts before the log and the status show it.
	longWait = time.Second
	// waitInterval is how often [Waits.Check] runs while any address waits to be served.
	waitInterval = 250 * time.Millisecond
	// intervalPerAddress, times the number of addresses, replaces waitInterval if the product is longer. Each run of [Waits.Check]
	// visits all addresses, and thousands of addresses wait to be served just when the CPU is scarce, as in a cold start.
	intervalPerAddress = 400 * time.Microsecond
)

// Waits tells the operator, in the log and the status, why an address has waited long to be served. Its timer runs only after
// [Waits.Invalidate], and for as long as an address waits.
type Waits struct {
	timer     *time.Timer
	armed     atomic.Bool
	addresses atomic.Int64 // how many addresses the latest [Waits.Check] has visited
}

func newWaits() *Waits {
	w := &Waits{timer: time.NewTimer(waitInterval)}
	w.timer.Stop()
	return w
}

// Invalidate schedules a call of [Waits.Check], because an address may have begun to wait. Any goroutine may call it.
func (w *Waits) Invalidate() {
	if !w.armed.Swap(true) {
		w.timer.Reset(max(waitInterval, time.Duration(w.addresses.Load())*intervalPerAddress))
	}
}

// Due fires when [Waits.Check] has to be called.
func (w *Waits) Due() <-chan time.Time { return w.timer.C }

// Check logs and publishes the long waits. connected says that this process has a session, and that Consul answers.
// Only the agent's main loop calls it.
func (w *Waits) Check(vips iter.Seq[*VIP], connected bool) {
	w.armed.Store(false)
	var addresses int64
	for v := range vips {
		addresses++
		reason := v.waitsFor(connected)
		if reason != "" {
			w.Invalidate()
		}
		lasted, first := v.waiting.note(reason, time.Now())
		if first {
			v.log.Info("the address is waiting", "reason", string(reason), "waited", printable.Duration(lasted))
		}
		if v.strangerWatch.follow(v, reason, lasted >= longWait) {
			v.Update()
		}
	}
	w.addresses.Store(addresses)
}

// proofWait returns the wait that the operator sees while a proof against these previous owners waits for w.
func proofWait(w announcer.ProofWait, before []kv.Before) wait {
	switch {
	case w == announcer.WaitsForWitness:
		return waitWitness
	case w == announcer.WaitsForBudget:
		return waitBudget
	case w != announcer.WaitsForRelease:
		return waitProof
	case slices.ContainsFunc(before, isKeeper):
		return waitKeeper
	}
	return waitRelease
}

// standbyView is the local state from which a host without the lock explains its wait.
type standbyView struct {
	node                            string
	dead                            string // the session of an owner whose host does not answer
	leftAlone                       string // why this host does not acquire the free lock, such as a keeper's return or a conflict
	connected, backsOff, ineligible bool
}

// waitsFor returns why the lock with this name has no owner that serves, as far as a standby knows. If another host holds the lock,
// the result is mostly empty, because the holder reports its own waits.
func (s standbyView) waitsFor(keys *kv.State, name string) wait {
	if keys == nil {
		return waitConsul
	}
	l := keys.Locks[name]
	_, owner := keys.Owner(name)
	switch others := l.Session != "" && owner != s.node; {
	case keys.Pin(name) == kv.Nobody, !keys.LockKnown(name):
		return ""
	case others && l.Session == s.dead:
		return waitDeadOwner
	case others && l.Record.State == kv.RecordHandover && l.Record.From == s.node:
		return waitSuccessor
	case others:
		return ""
	case !s.connected:
		return waitConsul
	case s.leftAlone != "":
		return wait(s.leftAlone)
	case s.backsOff:
		return waitBackOff
	case s.ineligible || keys.Ineligible(name, s.node) != nil:
		return waitIneligible
	}
	return waitFreeLock
}

// waiting tracks what one address waits for, and since when.
type waiting struct {
	all   *Waits
	step  atomic.Value              // what this host waits for as the lock's holder
	shown atomic.Pointer[shownWait] // nil unless the wait is long; set by the agent's main loop

	// Owned by the agent's main loop.
	since  time.Time // when the wait began; zero if the address does not wait
	last   wait      // the reason that the latest [Waits.Check] has found
	logged []wait    // the reasons that were logged during this wait
}

// shownWait is a long wait, for the status.
type shownWait struct {
	reason wait
	since  time.Time
}

// begin notes what the lock's holder waits for from now on.
func (w *waiting) begin(reason wait) {
	if w.step.Swap(reason) != reason {
		w.all.Invalidate()
	}
}

// end notes that the holder does not wait for this reason any more. If the holder waits for another reason by now, nothing changes.
func (w *waiting) end(reason wait) { w.step.CompareAndSwap(reason, wait("")) }

func (w *waiting) holder() wait {
	reason, _ := w.step.Load().(wait)
	return reason
}

// note records what [Waits.Check] has found. first reports that the wait is long, and that this reason was not logged yet.
func (w *waiting) note(reason wait, now time.Time) (lasted time.Duration, first bool) {
	// If a wait that was logged already has a new reason, the reason may pass at once. So it is shown only if the next
	// [Waits.Check] finds it too.
	brief := reason != w.last && len(w.logged) > 0
	w.last = reason
	switch {
	case reason == "":
		w.since = time.Time{}
		w.logged = nil
		w.shown.Store(nil)
		return 0, false
	case w.since.IsZero():
		w.since = now.Add(-waitInterval) // the wait began about when this [Waits.Check] was scheduled
	}
	lasted = now.Sub(w.since)
	if lasted < longWait || brief {
		return lasted, false
	}
	w.shown.Store(&shownWait{reason, w.since})
	first = !slices.Contains(w.logged, reason)
	if first {
		w.logged = append(w.logged, reason)
	}
	return lasted, first
}

// strangerWatch finds the MAC of a stranger whose answers block a takeover. The takeover reports a conflict only after a whole
// TTL, and an operator should learn the MAC sooner. The result is only for display.
type strangerWatch struct {
	answers link.Listener        // nil until the takeover has waited long for a release; owned by the agent's main loop
	found   latest.Latest[error] // set by the agent's main loop
}

// err returns an error that names the stranger, or nil if none was found. Any goroutine may call it.
func (w *strangerWatch) err() error {
	err, _ := w.found.Get()
	return err
}

// follow listens for a stranger's answers while a takeover has waited long for a release, and stops listening afterwards. It
// reports whether the result of [strangerWatch.err] has changed. Only the agent's main loop calls it.
func (w *strangerWatch) follow(v *VIP, reason wait, long bool) (changed bool) {
	switch s := v.succession.Load(); {
	case s == nil || reason == "" || v.Owning():
		return w.forget()
	case w.answers == nil && long && (reason == waitRelease || outlivesAgent(v, reason)):
		w.answers = v.segment.listen()
	case w.answers != nil && w.err() == nil:
		select {
		case answer := <-w.answers.Claims():
			if v.segment.isStranger(answer.MAC, s.before) || outlivesAgent(v, reason) {
				w.found.Set(peer.StrangerError(answer.MAC))
				return true
			}
		default:
		}
	}
	return false
}

// forget stops listening, and reports whether the result of [strangerWatch.err] has changed. Only the agent's main loop calls it.
func (w *strangerWatch) forget() (changed bool) {
	if w.answers == nil {
		return false
	}
	w.answers.Close()
	w.answers = nil
	changed = w.err() != nil
	w.found.Set(nil)
	return changed
}

// outlivesAgent reports whether a takeover has waited longer than a dead agent's address can last, for a member whose kernel
// answers but whose agent sends no signal. In that case another program has the address on the member's host, and no agent is left
// to report the program. Only the agent's main loop calls it.
func outlivesAgent(v *VIP, reason wait) bool {
	standIn := v.election.standIn.Load()
	return reason == waitMember && (standIn == nil || *standIn == "") && time.Since(v.waiting.since) > binding.LongestLifetime(v.Config().DeadMan)+time.Second
}
