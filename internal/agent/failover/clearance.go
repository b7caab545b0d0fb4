package failover

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/internal/agent/link"
	"github.com/consul-vip/consul-vip/internal/lib/clock"
)

const (
	// The holder of a lock sends holderProbes signals, holderSpacing apart, before it takes over. It then sends a signal every
	// holderInterval, well within the holderQuiet for which a signal keeps the standbys from bidding. It may bind the address
	// only within holderValid of its last signal.
	holderProbes   = 6
	holderSpacing  = time.Millisecond
	holderInterval = 200 * time.Millisecond
	holderValid    = 3 * holderQuiet / 4
	// While a stand-in answers each of the holder's signals with "serving", the holder signals only once in each
	// waitingInterval. If the holder sent no signals at all, a standby might free the lock as a [staleLock].
	waitingInterval = 3 * holderInterval
	// standInProbes replaces holderProbes if a member has recently signalled that it serves, because that member's answers may
	// be late.
	standInProbes = 100
	// answerWindow is how long the holder listens after its last signal, as long as a proof does after a probe.
	answerWindow = 10 * time.Millisecond
	// flushTimeout is how long the holder waits for a [flush]. After the timeout the holder takes over anyway, because all
	// witnesses may be dead.
	flushTimeout = announcer.UnmeasuredSilence
)

// A Clearance is the time in which the holder of the lock may take the address over: no member serves it without the lock,
// none bids, and Consul answers.
type Clearance struct {
	// Context ends with the clearance.
	Context context.Context

	elector       *Elector
	messenger     messenger
	previous      []announcer.Host           // the previous owners, whose release the takeover's proof awaits
	handover      bool                       // the previous owner has transferred the lock
	found         station                    // the latest stand-in found; its claims count even if its signals get lost
	claimant      station                    // the latest member that has claimed the address while the keys listed its MAC
	serving       station                    // the latest "serving" signal; zero if a member has stopped since
	stopped       station                    // the latest member that has signalled that it has stopped
	waited        bool                       // AwaitClearance has waited once, so a claiming host's agent had time to signal
	searchedAt    time.Time                  // when the search began that found no stand-in
	blocks        func(announcer.Claim) bool // Takeover.Blocks; nil once the clearance is granted
	signals       link.SignalListener
	claims        link.Listener
	cancel        context.CancelFunc
	running       sync.WaitGroup
	stopRepeating context.CancelFunc

	signalledAt atomic.Int64 // when the last "holding" was sent, on the clock of the Cluster; any goroutine reads it
}

// Takeover describes what the holder of the lock needs a clearance for.
type Takeover struct {
	Previous []announcer.Host // the previous owners
	Handover bool             // the previous owner has transferred the lock
	Waits    func()           // is called while another member serves
	// Blocks reports whether a claim that does not come from a stand-in makes the takeover pointless. Blocks may be nil.
	Blocks func(announcer.Claim) bool
}

// AwaitClearance waits until the holder of the lock may take the address over from the previous owners. While another member
// serves, AwaitClearance has the lock transferred to that member, and asks the member to give way if the transfer is overdue.
// It returns nil if ctx ends, Consul does not answer, or a claim blocks the takeover. The caller must close the Clearance.
func AwaitClearance(ctx context.Context, e *Elector, t Takeover) *Clearance {
	e.awaitOutsider(ctx)
	c := &Clearance{
		elector: e, messenger: messenger{elector: e}, previous: t.Previous, handover: t.Handover, blocks: t.Blocks,
		signals: e.link.Wire.Signals(e.addr), claims: e.link.Wire.Listen(e.addr),
	}
	c.Context, c.cancel = context.WithCancel(ctx)
	e.clearing.Store(true)
	defer e.address.ServedBy("")
	began := time.Now()
	overdue := false
	for {
		asked := time.Now()
		owner := c.serving
		served := true
		switch {
		case overdue || time.Since(owner.at) > waitingInterval+answerTime:
			owner, served = c.findStandIn()
		case time.Since(c.messenger.sentAt) >= waitingInterval:
			_, _ = c.signalHolding()
		}
		if !served && c.Context.Err() == nil {
			c.searchedAt = asked
			c.blocks = nil
			c.startRepeating()
			return c
		}
		if owner.mac != nil {
			c.found = owner
		}
		t.Waits()
		e.address.ServedBy(owner.node)
		if c.Context.Err() != nil || !c.lockConfirmed() {
			c.Close()
			return nil
		}
		keys, _ := e.cluster.locks.State()
		s := e.address.LocalState()
		overdue = time.Since(began) > rejoinTime(owner, s.Fit, e.wantsToLeave(s), bans(keys, e.name, owner.node))
		if overdue {
			_ = c.messenger.send(c.Context, signal{kind: kindGiveWay})
		}
		c.awaitStopped(asked)
		c.waited = true
	}
}

// Valid reports whether the other members still refrain from bidding.
func (c *Clearance) Valid() bool {
	return c.elector.cluster.Now()-time.Duration(c.signalledAt.Load()) < holderValid && c.Context.Err() == nil
}

// Recheck looks for a stand-in again, and ends the clearance if it finds one. It does nothing unless holderInterval has passed
// since both the last search and freeSince, the time from which the address may have been free. A member may have stood in
// meanwhile, because this host's signals may have been lost. The takeover's proof may have missed that member, because a switch
// may keep the proof's broadcasts from it.
func (c *Clearance) Recheck(freeSince time.Time) {
	if time.Since(later(freeSince, c.searchedAt)) < holderInterval {
		return
	}
	c.stopRepeating()
	c.running.Wait()
	// Send no broadcast. A switch may answer it in a dead host's name, and after the proof that would pass for a real claim.
	c.messenger.onlyUnicast = true
	if !c.Valid() {
		c.cancel()
	} else if _, served := c.findStandIn(); served {
		c.cancel()
	}
	c.messenger.onlyUnicast = false
	c.startRepeating()
}

// Close ends the clearance.
func (c *Clearance) Close() {
	c.cancel()
	c.running.Wait()
	c.elector.clearing.Store(false)
	c.signals.Close()
	c.claims.Close()
}

// findStandIn looks for another member that serves the address. owner is zero if only the member's kernel answers, and no
// recent signal names the member.
func (c *Clearance) findStandIn() (owner station, served bool) {
	began := time.Now()
	owner, served = c.probe()
	if served && c.messenger.unverified != nil && !c.messenger.unverifiedAt.Before(began) {
		return c.probe() // a switch may have answered the broadcast for a dead host, so ask again by unicast
	}
	return owner, served
}

// probe sends "holding" signals to find a stand-in. It returns when a member answers for the address, or when enough signals
// have gone unanswered and no other member is bidding.
func (c *Clearance) probe() (owner station, served bool) {
	search := c.newSearch()
	done := false
	for sent := 1; !done && !served && c.Context.Err() == nil; sent++ {
		continues, err := c.signalHolding()
		enough := search.listen(c.Context, sent)
		readUntil := time.Now()
		if !c.catchUp() || !continues { // this process has fallen behind, and others may have bid meanwhile: count again
			sent = 1
			enough = false
		}
		owner, served = c.readFrames(search.began, true)
		if search.expected && c.hasStopped(search.standIn) { // the stand-in has just stopped, so a short search is enough
			return c.probe()
		}
		if search.expected && err != nil { // the signal may not have left, so the stand-in's silence means nothing
			served = true
		}
		done = enough && c.elector.bids.endedBy(readUntil)
	}
	if served && owner.node == "" { // no signal has named the host that serves, so assume the last stand-in
		owner = search.standIn
	}
	return owner, served
}

// A standInSearch is the state of one search for a stand-in, which [Clearance.probe] runs.
type standInSearch struct {
	began    time.Time
	standIn  station // the member that has recently signalled that it serves, or zero
	expected bool    // standIn is known and has not stopped, so it should answer
	needed   int     // how many signals must go unanswered
	flush    flush   // finds out when the needed signals have left this host
}

// newSearch plans a search. If a stand-in was heard recently, its port may be congested and its answers late. The search is then
// longer, and its flush asks the stand-in's host instead of a witness.
func (c *Clearance) newSearch() standInSearch {
	e := c.elector
	s := standInSearch{began: time.Now(), needed: holderProbes}
	s.standIn, s.expected = e.activeStandIn()
	s.expected = s.expected && !c.hasStopped(s.standIn) // the elector may not have read "stopped" yet
	s.flush = flush{elector: e, stations: e.witnesses()}
	if s.expected {
		s.needed = standInProbes
		if h := e.hostOf(s.standIn); h.Addr.IsValid() {
			s.flush.stations = announcer.Witnesses{Others: []announcer.Host{h}}
		}
	}
	return s
}

// listen waits for answers after a signal. It reports whether enough signals are sent, and their flush is done or has timed out.
func (s *standInSearch) listen(ctx context.Context, sent int) (enough bool) {
	if sent < s.needed {
		time.Sleep(holderSpacing)
		return false
	}
	if sent == s.needed {
		s.flush.begin(ctx)
	}
	time.Sleep(answerWindow)
	return time.Since(s.flush.began) > flushTimeout || s.flush.done(ctx)
}

// catchUp waits until the socket's reader has delivered all frames that have arrived, or the next signal is due. With hundreds
// of addresses on a busy host, the reader falls behind. The holder sends no signal meanwhile, because each signal would draw
// more answers for the reader. Only one address polls the reader at a time, because hundreds of polling goroutines would slow
// it too.
func (c *Clearance) catchUp() (read bool) {
	e := c.elector
	if e.wire().CatchUp(c.Context) {
		return true
	}
	ctx, cancel := context.WithDeadline(c.Context, c.messenger.sentAt.Add(waitingInterval))
	defer cancel()
	if e.cluster.polling.Acquire(ctx, 1) != nil {
		return false
	}
	defer e.cluster.polling.Release(1)
	for !read && ctx.Err() == nil {
		read = e.wire().CatchUp(ctx)
	}
	return read
}

// hasStopped reports whether a member has signalled that it has stopped, after it was last heard to serve.
func (c *Clearance) hasStopped(s station) bool {
	return slices.Equal(s.mac, c.stopped.mac) && s.at.Before(c.stopped.at)
}

// signalHolding sends a "holding" signal. continues is false if the previous signal had already expired, so that other members
// may have bid in between.
func (c *Clearance) signalHolding() (continues bool, err error) {
	continues = c.Valid()
	now := c.elector.cluster.locks.Now()
	err = c.messenger.send(c.Context, signal{kind: kindHolding})
	c.signalledAt.Store(int64(now))
	return continues, err
}

// readFrames reads the frames that have arrived, and reports whether they show that a member has served the address at the time
// since or later. If indirect is false, it ignores claims that a switch may have sent in a host's name.
func (c *Clearance) readFrames(since time.Time, indirect bool) (owner station, served bool) {
	for {
		select {
		case h := <-c.signals.C():
			if from := c.noteSignal(h); from.said.kind == kindServing && !from.at.Before(since) {
				return from, true
			}
		case claim := <-c.claims.Claims():
			c.messenger.noteClaim(c.Context, claim)
			switch {
			case served, claim.Indirect && !indirect, claim.Received.Before(since):
			case c.showsStandIn(claim.MAC):
				served = true
			case c.blocks != nil && c.blocks(claim):
				c.cancel()
			}
		default:
			return station{}, served
		}
	}
}

// noteSignal remembers a signal, and returns its sender.
func (c *Clearance) noteSignal(h announcer.ReceivedSignal) station {
	from := c.elector.identifySignal(h)
	c.elector.bids.note(from)
	switch from.said.kind {
	case kindServing:
		c.serving = from
	case kindStopped:
		c.serving = station{}
		c.stopped = from
	}
	return from
}

// showsStandIn reports whether a claim from a MAC comes from a stand-in: a member that is known to have stood in, or a member
// that the record does not list as a previous owner. The takeover's proof deals with all other senders, and with another
// program on a member's host.
func (c *Clearance) showsStandIn(mac net.HardwareAddr) bool {
	e := c.elector
	previous := slices.ContainsFunc(c.previous, func(h announcer.Host) bool { return h.Has(mac) })
	if last, _ := e.activeStandIn(); slices.Equal(last.mac, mac) || slices.Equal(c.found.mac, mac) {
		// This member has served without the lock. If it has since handed the lock to this host, it is an ordinary previous
		// owner.
		return !previous || !c.handover
	}
	if previous {
		return false
	}
	node := c.memberWith(mac)
	return node != "" && !(c.waited && e.reportsProgram(node))
}

// memberWith returns the member that has sent a claim from a MAC, or an empty string. If the keys stop listing the MAC, it remains
// that member's for as long as a killed agent's kernel may keep the address. The reason is that the next agent on that host
// publishes no MAC at first if it has only a pool, because it opens no link before it has read the pool's services.
func (c *Clearance) memberWith(mac net.HardwareAddr) string {
	if from := c.elector.identify(mac); from.node != "" {
		from.at = time.Now()
		c.claimant = from
		return from.node
	}
	if slices.Equal(c.claimant.mac, mac) && time.Since(c.claimant.at) < c.elector.address.LocalState().Lifetime+2*interval {
		return c.claimant.node
	}
	return ""
}

// awaitStopped waits for holderInterval. It returns early if a "stopped" signal has arrived after the time since.
func (c *Clearance) awaitStopped(since time.Time) {
	for over := time.After(holderInterval); !c.stopped.at.After(since); {
		select {
		case h := <-c.signals.C():
			c.noteSignal(h)
		case <-over:
			return
		case <-c.Context.Done():
			return
		}
	}
}

func (c *Clearance) startRepeating() {
	ctx, cancel := context.WithCancel(c.Context)
	c.stopRepeating = cancel
	c.running.Go(func() { c.repeat(ctx) })
}

// repeat keeps the other members from bidding until ctx ends. It ends the clearance if a member serves or Consul stops
// answering.
func (c *Clearance) repeat(ctx context.Context) {
	cluster := c.elector.cluster
	since := time.Now()
	for asked := cluster.Now(); clock.Sleep(ctx, holderInterval); {
		// Ignore claims that a switch may have sent, because it may answer the broadcasts of the takeover's proof.
		_, served := c.readFrames(since, false)
		if continues, _ := c.signalHolding(); served || !continues {
			c.cancel()
			return
		}
		// Check without blocking whether Consul has answered, or the next signal would be late. A later round sees the answer.
		switch now := cluster.Now(); {
		case now < asked:
		case cluster.answers(asked, 0):
			asked = now.Truncate(interval) + interval // a multiple of interval, so that all addresses share one request to Consul
		case now > asked+interval:
			c.cancel()
		}
	}
}

func (c *Clearance) lockConfirmed() bool {
	ctx, cancel := context.WithTimeout(c.Context, interval)
	defer cancel()
	return c.elector.address.Confirm(ctx)
}
