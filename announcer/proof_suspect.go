package announcer

import (
	"net"
	"time"

	"github.com/consul-vip/consul-vip/announcer/internal/frame"
	"github.com/consul-vip/consul-vip/internal/latest"
)

// suspectKind says why a station may have the address, and so what clears it.
type suspectKind int

const (
	owner    suspectKind = iota // it had the address; its answers or its silence clear it
	stranger                    // it claimed the address; a short silence clears it, and an answer ends the proof
	// An unconfirmed station has answered a broadcast, or a switch has in its name. Silence clears it, and an answer to
	// a unicast probe makes it an owner, or a stranger again.
	unconfirmed
)

// A suspect is a station that may have the address. Each has a goroutine.
type suspect struct {
	host      Host          // without the MACs of this host; without any, the station is unknown
	neighbor  *neighbor     // nil: it cannot be asked for its own address
	pinger    *pinger       // nil: it is not pinged
	roundTrip time.Duration // as measured before the proof; 0: unknown
	patience  time.Duration // how long it must be silent at least
	blindFor  time.Duration // for so long after the proof began, roundTrip may be outdated
	news      latest.Wake   // set after every answer, and when it is no longer cleared

	// Guarded by proof.mu.
	kind      suspectKind
	confirmed suspectKind      // what an unconfirmed one becomes
	answers   int              // its claims of the address
	mac       net.HardwareAddr // of the last one
	wait      ProofWait        // after its last round
	answering answerSpan
	doubted   bool // it is unconfirmed, and has answered a broadcast since its probes began
	cleared   bool // proved not to have the address
	clearedBy ProofBy
	clearedIn int       // rounds
	clearedAt time.Time // when the last of them began

	// The goroutine of the suspect owns all following fields.
	witnesses      *witnesses
	seen           int              // how many of the answers it has processed
	answeredBy     net.HardwareAddr // the MAC of the last of these; nil: none
	has            bool             // the address
	silence        suspectSilence
	evidence       evidence
	rounds         int
	probes         int       // in the last round; 0 counts as 1
	lost           int       // rounds in which a frame turned out to be lost
	round          time.Time // when the last one began
	ended          time.Time // the last one
	pingAnswers    int64     // the count of its pinger then
	ticket         uint64    // its place in the queue of the budget, kept while its rounds add evidence; 0: none
	sinceBroadcast int       // rounds; 0: there was no broadcast since it last had the address
	unsentSince    time.Time // the first of the frames that could not be sent; zero: the last one was sent
}

func newSuspect(kind suspectKind, h Host) *suspect {
	return &suspect{kind: kind, host: h, news: latest.NewWake()}
}

// doubt reports whether a claim that may answer a broadcast needs to be confirmed. A switch can answer for a stranger long
// after it has let go. proof.mu is locked.
func (s *suspect) doubt(c Claim) bool {
	switch {
	case s.kind == unconfirmed:
		s.doubted = s.doubted || s.cleared
	case s.kind == stranger && c.Indirect && s.answers == 0:
		s.kind, s.confirmed, s.doubted = unconfirmed, stranger, true
	default:
		return false
	}
	return true
}

// target returns the MAC to send probes to.
func (s *suspect) target() net.HardwareAddr {
	switch {
	case s.answeredBy != nil:
		return s.answeredBy
	case s.unknown():
		return frame.Broadcast
	}
	return s.host.MACs[0]
}

// broadcastTarget returns the MAC to send a broadcast to. With IPv6 broadcasts go on after an answer, which may have been a
// switch's. They are then sent to the suspect's MAC, where only the suspect can answer them.
func (s *suspect) broadcastTarget() net.HardwareAddr {
	if s.answeredBy != nil {
		return s.answeredBy
	}
	return frame.Broadcast
}

func (s *suspect) unknown() bool { return len(s.host.MACs) == 0 }

// answeredSince reports whether s has answered a request for its own address after t.
func (s *suspect) answeredSince(t time.Time) bool {
	return s.neighbor != nil && s.neighbor.lastReply().at.After(t)
}

// nextFrames estimates the frames of the next round. A round that needs more is void if the budget has none left.
func (s *suspect) nextFrames() int {
	frames := 1
	if s.neighbor != nil {
		frames++
	}
	if !s.unknown() && !s.has && s.sinceBroadcast%broadcastRounds == 0 && (s.seen == 0 || s.evidence.released == 0) {
		frames++ // a broadcast
	}
	if s.silence.lasts || s.rounds == 0 {
		frames += s.witnesses.frames()
	}
	return frames
}
