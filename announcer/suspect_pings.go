package announcer

import (
	"context"
	"net"
	"net/netip"
	"time"
)

const (
	// ownedPause is the time between two rounds while pings show that an owner has the address. Rounds cannot stop entirely,
	// because NAT, IPVS or an address on lo may answer pings for an address that the owner has released.
	ownedPause = 500 * time.Millisecond

	// leastPings is the least number of pings between two rounds. When thousands of addresses share ownedRate, the pings of
	// each address are far apart, so this number lengthens ownedPause.
	leastPings = 5

	// A false alarm is a missing ping while ARP still finds the address. After maxFalseAlarms in quick succession,
	// the owner counts as dropping or limiting the pings.
	maxFalseAlarms = 4

	// steadyAfter is how long pings must be answered without a false alarm before the end of the answers suggests that the
	// owner has released the address.
	steadyAfter = 100 * time.Millisecond

	// contradictions is how many pings must be answered to contradict a release that ARP suggests. A single ping may have been
	// sent before the release.
	contradictions = 2
)

// A pinger pings the floating address at one previous owner, so that a proof needs little ARP until the answers stop. The
// goroutine of its suspect owns it. A wait is one call of suspect.awaitPingsEnd, between two rounds.
type pinger struct {
	host Host
	off  bool // the station is not pinged

	seen       int64     // the count of answers when the last wait ended
	unanswered bool      // the last wait ended because answers were missing
	steady     time.Time // the time of the last false alarm, or else the start of the first wait
	last       time.Time // when an answer was seen last

	falseAlarms int // each false alarm doubles the number of missing answers that end a wait

	mu        pollingMutex // guards all following fields
	answers   int64
	stopwatch stopwatch
}

func (ns *neighbors) newPinger(h Host) *pinger {
	return &pinger{host: h, mu: pollingMutex{receiver: ns.receiver}}
}

// countAnswers passes the answers from addr to g, from now until stop is called.
func (ns *neighbors) countAnswers(addr netip.Addr, g *pinger) (stop func()) {
	ns.receiver.pollPings() // earlier answers do not count
	ns.pingers.add(addr, g, nil)
	return func() { ns.pingers.remove(addr, g) }
}

// answer counts an answer from mac. Any goroutine may call it.
func (g *pinger) answer(mac net.HardwareAddr, sequence uint16, at time.Time) {
	g.mu.Mutex.Lock()
	defer g.mu.Unlock()
	if len(g.host.MACs) == 0 || g.host.Has(mac) {
		g.answers++
		g.stopwatch.stop(sequence, at)
	}
}

func (g *pinger) count() int64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.answers
}

// timed returns the time and the round trip of the last answer.
func (g *pinger) timed() stopwatch {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.stopwatch
}

func (g *pinger) lostPing() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.stopwatch.lost()
}

// lag returns the round trip of the pings in whole multiples of minRound. That is how long they wait in queues, and 0 on an
// idle link.
func (g *pinger) lag() time.Duration { return g.timed().roundTrip.Truncate(minRound) }

// dropped reports whether pings are off, or the owner seems to drop them. A missing answer then says nothing about the
// address.
func (g *pinger) dropped() bool { return g.off || g.falseAlarms >= maxFalseAlarms }

// owned records that ARP has found the address at the owner. If missing pings had suggested a release, they were a false
// alarm.
func (g *pinger) owned(now time.Time) {
	switch {
	case g.unanswered && g.last.Sub(g.steady) >= ownedPause:
		// The pings had been answered for a long time, so this false alarm is due to chance, and is not added to the earlier
		// ones.
		g.falseAlarms = max(g.falseAlarms, 1)
		g.steady = now
	case g.unanswered:
		g.falseAlarms++
		g.steady = now
	case g.steady.IsZero():
		g.steady = now
	}
	g.unanswered = false
}

// A hint is what pings say about an owner that ARP finds without the address.
type hint int

const (
	noHint      hint = iota
	pingsEnded       // the address was answering steadily, and has stopped
	pingsAnswer      // the address still answers pings
)

// hint returns what the pings suggest about the address. It looks at the answers since suspect.awaitPingsEnd last returned.
// Such answers can come because each round pings the address too.
func (g *pinger) hint() hint {
	switch since := g.count() - g.seen; {
	case since >= contradictions:
		return pingsAnswer
	case since == 0 && g.last.Sub(g.steady) >= steadyAfter:
		return pingsEnded
	}
	return noHint
}

// ping pings the address, unless pings are off or the host seems to drop them. While such a host is silent, it is pinged anyway:
// its answers may only have been late, and a single one shows that it lives.
func (s *suspect) ping() {
	p := s.proof
	g := s.pinger
	if !g.dropped() || !g.off && s.rounds.silent() {
		sequence := p.sender.nextSequence()
		g.mu.Lock()
		g.stopwatch.start(sequence, time.Now())
		g.mu.Unlock()
		p.sender.pingWith(sequence, s.target(), p.config.Source, p.config.Addr)
	}
}

// awaitPingsEnd pings the address until the answers stop, the next round is due, or ctx ends. The end of the answers proves no
// release, and only starts the next round early.
func (s *suspect) awaitPingsEnd(ctx context.Context, due time.Time) {
	p := s.proof
	g := s.pinger
	g.owned(time.Now())
	if g.dropped() {
		return
	}
	for missing := 0; !g.unanswered && time.Now().Before(due) && time.Now().Before(p.deadline) && ctx.Err() == nil; {
		_ = sleep(ctx, p.pingLimit.Reserve().Delay())
		seen := g.count()
		sent := time.Now()
		s.ping()
		_ = sleepUntil(ctx, sent.Add(minRound), nil)
		switch queued := int(g.lag() / minRound); {
		case g.count() == seen && !p.receiver.pingsIdle(): // the answer may wait unread
		case g.count() == seen:
			missing++
			g.unanswered = missing >= queued+queued/2+1<<g.falseAlarms
		default:
			g.last = time.Now()
			// Measure the loss only on an idle link. On a congested link, missing answers are late rather than lost.
			for i := 0; i <= missing && queued == 0; i++ {
				p.neighbors.losses.add(s.target(), i < missing, g.last)
			}
			missing = 0
			s.space(ctx, sent)
		}
	}
	g.seen = g.count()
	s.progress = s.current() // a claim during the wait is no answer to the next round
}
