package announcer

import (
	"context"
	"net"
	"sync/atomic"
	"time"
)

const (
	// ownedPause is the time between two rounds while pings show that an owner has the address. NAT, IPVS or an
	// address on lo answer pings for an address that the owner has released.
	ownedPause = 500 * time.Millisecond

	// leastPings come between two rounds, where thousands of addresses share ownedRate.
	leastPings = 5

	// A false alarm is a missing ping while ARP still finds the address. After maxFalseAlarms in quick succession,
	// the owner counts as dropping or limiting the pings.
	maxFalseAlarms = 4

	// steadyAfter is how long pings must be answered without a false alarm before their end counts as a hint.
	steadyAfter = 100 * time.Millisecond

	// contradictions is how many answers to pings contradict ARP. One may have been under way at the release.
	contradictions = 2
)

// A pinger pings the floating address at one previous owner, and so tells when a round is worth its ARP frames. The
// goroutine of its suspect owns it.
type pinger struct {
	host    Host
	answers atomic.Int64

	seen   int64     // the count of answers when the last wait ended
	alarm  bool      // that wait ended because answers were missing
	steady time.Time // since when there was no false alarm
	last   time.Time // when an answer was seen last

	falseAlarms int // each doubles the number of missing answers that end a wait
}

// answer counts an answer from mac. Any goroutine may call it.
func (g *pinger) answer(mac net.HardwareAddr) {
	if len(g.host.MACs) == 0 || g.host.Has(mac) {
		g.answers.Add(1)
	}
}

// dropped reports whether pings tell nothing about the address. g may be nil.
func (g *pinger) dropped() bool { return g == nil || g.falseAlarms >= maxFalseAlarms }

// alarmed reports whether the last wait ended because answers were missing. g may be nil.
func (g *pinger) alarmed() bool { return g != nil && g.alarm }

// owned records that the owner has the address, according to ARP.
func (g *pinger) owned(now time.Time) {
	switch {
	case g.alarm && g.last.Sub(g.steady) >= ownedPause:
		g.falseAlarms, g.steady = max(g.falseAlarms, 1), now // a lossy link is no filter
	case g.alarm:
		g.falseAlarms, g.steady = g.falseAlarms+1, now
	case g.steady.IsZero():
		g.steady = now
	}
	g.alarm = false
}

// A hint is what pings say about an owner that ARP finds without the address.
type hint int

const (
	noHint      hint = iota
	pingsEnded       // the address was answering steadily, and has stopped
	pingsAnswer      // it still answers
)

// hint is called after a round, which has pinged the address too.
func (g *pinger) hint() hint {
	if g == nil {
		return noHint
	}
	switch since := g.answers.Load() - g.seen; {
	case since >= contradictions:
		return pingsAnswer
	case since == 0 && g.last.Sub(g.steady) >= steadyAfter:
		return pingsEnded
	}
	return noHint
}

// pingAddress pings the address at s, if s is pinged. A silent host is pinged even if it seemed to drop that: its answers
// may only have been late, and one of them refutes its silence.
func (p *proof) pingAddress(s *suspect) {
	if !s.pinger.dropped() || s.pinger != nil && s.silence.lasts {
		p.sender.ping(s.target(), p.config.Source, p.config.Addr)
	}
}

// awaitPingsEnd pings the address at s until the answers stop or the next round is due. It proves nothing.
func (p *proof) awaitPingsEnd(ctx context.Context, s *suspect, due time.Time) error {
	g := s.pinger
	g.owned(time.Now())
	if g.dropped() {
		p.neighbors.logDropped(s.host.Addr, p.config.Addr)
		return nil
	}
	for missing := 0; !g.alarm && time.Now().Before(due) && time.Now().Before(p.deadline); {
		if err := sleep(ctx, p.pingLimit.Reserve().Delay()); err != nil {
			return err
		}
		p.receiver.pollPings() // a late answer is none to the next ping
		seen := g.answers.Load()
		s.round = time.Now()
		p.pingAddress(s)
		if err := sleepUntil(ctx, s.round.Add(minRound), nil); err != nil {
			return err
		}
		p.receiver.pollPings()
		switch {
		case g.answers.Load() == seen && !p.receiver.pingsIdle(): // the answer may wait unread
		case g.answers.Load() == seen:
			missing++
			g.alarm = missing >= 1<<g.falseAlarms
		default:
			for g.last = time.Now(); missing > 0; missing-- {
				p.neighbors.losses.add(s.target(), true, g.last)
			}
			p.neighbors.losses.add(s.target(), false, g.last)
			if err := p.pause(ctx, s); err != nil {
				return err
			}
		}
	}
	g.seen = g.answers.Load()
	p.hasAnswered(s) // a claim during the wait is no answer to the next round
	return nil
}

// count returns the number of answers. g may be nil.
func (g *pinger) count() int64 {
	if g == nil {
		return 0
	}
	return g.answers.Load()
}

// lastAnswer returns when a wait last saw an answer, or the zero Time. g may be nil.
func (g *pinger) lastAnswer() time.Time {
	if g == nil {
		return time.Time{}
	}
	return g.last
}
