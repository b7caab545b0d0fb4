package announcer

import (
	"math/bits"
	"net"
	"slices"
	"time"
)

const (
	// A host counts as dropping pings if it answered only the ARP request after dropsAfter of the last 16 pings. On a link
	// that loses 5 % of all frames, that happens by chance a few times an hour.
	dropsAfter = 4

	// pingPause is how long such a host gets no pings. They would use up its limit, or fill its firewall's log.
	pingPause = time.Minute

	// trustedAfter answers in a row show that it no longer drops them. That is more than the usual burst of a limit.
	trustedAfter = 32
)

// pingHistory tells whether a host drops pings for its own address. A ping is overtaken if it has no answer, but an
// ARP request right after it has one. The mutex of the neighbor guards it.
type pingHistory struct {
	sent        time.Time // the last ping
	sequence    uint16    // of that ping
	answered    time.Time // when the last answer was received
	arpAnswered bool      // the ARP request after the last ping was answered, and no ping just before

	overtaken uint16    // one bit for each of the last 16 pings that were answered or overtaken
	streak    int       // answered pings since the last one that was overtaken
	drops     bool      // the host is asked by ARP
	paused    time.Time // no ping is sent until then

	// missing are the last pings that were overtaken, oldest first. A late answer clears its entry.
	missing [dropsAfter]sentPing
}

// unanswered reports whether the last ping has no answer.
func (p *pingHistory) unanswered() bool { return p.answered.Before(p.sent) }

// answer records the answer to any ping.
func (p *pingHistory) answer(sequence uint16, at time.Time) {
	p.answered = at
	for i, ping := range p.missing {
		if ping.sequence == sequence {
			p.missing[i] = sentPing{}
		}
	}
}

// settle counts the last ping, before the next one is sent.
func (p *pingHistory) settle(now time.Time) {
	switch {
	case p.sent.IsZero():
	case !p.unanswered():
		p.overtaken, p.streak = p.overtaken<<1, min(p.streak+1, trustedAfter)
		p.drops = p.drops && p.streak < trustedAfter
	case p.arpAnswered:
		p.overtaken, p.streak = p.overtaken<<1|1, 0
		copy(p.missing[:], p.missing[1:])
		p.missing[dropsAfter-1] = sentPing{p.sequence, p.sent}
		p.drops = p.drops || bits.OnesCount16(p.overtaken) >= dropsAfter
		if p.drops {
			p.paused = now.Add(pingPause)
		}
	}
	p.sent, p.arpAnswered = time.Time{}, false
}

// beginPing returns the MAC to send a ping to, or nil if none should be sent. Callers share a ping that is under
// way. unread says that the answer to the last ping may wait in the socket.
func (n *neighbor) beginPing(sequence uint16, unread bool) (to net.HardwareAddr, underWay bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	now, p := time.Now(), &n.pings
	if p.unanswered() && now.Sub(p.sent) < requestSpacing {
		return nil, true
	}
	p.arpAnswered = p.arpAnswered && !unread
	p.settle(now)
	if now.Before(p.paused) {
		return nil, false
	}
	to = n.reply.mac
	if len(n.host.MACs) > 0 {
		to = n.host.MACs[0]
	}
	if to != nil {
		p.sent, p.sequence = now, sequence
		n.stopwatch.start(sequence, now)
	}
	return to, false
}

// timePing starts the stopwatch for a ping that does not count in the history, and returns its sequence number.
func (n *neighbor) timePing(sequence uint16) uint16 {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.stopwatch.start(sequence, time.Now())
	return sequence
}

// answerPing records the answer to a ping.
func (n *neighbor) answerPing(mac net.HardwareAddr, sequence uint16, at time.Time) {
	n.mu.Mutex.Lock()
	defer n.mu.Unlock()
	if n.accepts(mac) {
		n.silentSince = time.Time{}
		n.pings.answer(sequence, at)
		n.stopwatch.stop(sequence, at)
	}
}

// pinged returns how the host answers pings.
func (n *neighbor) pinged() pingHistory {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.pings
}

// lostPing reports whether the last overtaken pings were lost. Where the round trip varies, they are only late.
func (n *neighbor) lostPing() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return !slices.Contains(n.pings.missing[:], sentPing{}) && n.stopwatch.overdue(n.pings.missing[dropsAfter-1])
}

// roundTrip returns how long the host's last answers to pings took.
func (n *neighbor) roundTrip() time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.stopwatch.roundTrip
}
