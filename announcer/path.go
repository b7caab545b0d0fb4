package announcer

import (
	"maps"
	"math"
	"net"
	"slices"
	"sync"
	"time"
)

const (
	// lossMemory is how long samples of a link's loss count, in seconds.
	lossMemory = 60

	// minSamples is how many samples it takes to know the loss of a link. With fewer, the loss is assumed to be unknownLoss.
	minSamples  = 100
	unknownLoss = 0.1

	// maxLoss is the highest loss that a proof assumes. A host that did not answer at all would otherwise need infinitely many
	// rounds.
	maxLoss = 0.9

	// falseProof is the accepted probability, as a power of ten, that all answers for an address got lost although its host
	// still has it.
	falseProof = -9

	// Up to maxMissed missing answers in a row count as loss. A host that misses more is down.
	maxMissed = 5

	// minRounds is how many rounds a proof needs even on a link without any loss.
	minRounds = 3

	// cleanLoss is assumed even if no ping was lost, because a network may treat ARP worse. At this loss a proof takes four
	// rounds.
	cleanLoss = 0.005

	// contradictedLoss is assumed if ARP says that the owner has let go, but the address still answers pings. A proof then
	// takes 30 rounds. This is the loss at which a false release is most likely: the probe's answer is lost, and the request's
	// arrives.
	contradictedLoss = 0.5
)

// losses counts the answers that did not come in the last minute, by MAC. The zero
// value is ready to use. It is safe for concurrent use.
type losses struct {
	mu    sync.Mutex // guards all following fields
	began time.Time  // when the first sample was taken
	byMAC map[mac48]*lossHistory
}

// lossHistory is a ring of the samples of one MAC, with one element for each second.
type lossHistory [lossMemory]struct {
	second          int64
	samples, misses int
}

// over reports whether all samples are too old to count in the given second.
func (h *lossHistory) over(second int64) bool {
	for i := range len(h) { // with "_, s := range h", the compiler of Go 1.27 crashes when it builds for fuzzing
		if h[i].samples > 0 && second-h[i].second < lossMemory {
			return false
		}
	}
	return true
}

// add records whether one frame to mac had no answer.
func (l *losses) add(mac net.HardwareAddr, missed bool, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byMAC == nil {
		l.began = now
		l.byMAC = map[mac48]*lossHistory{}
	}
	second := max(int64(now.Sub(l.began)/time.Second), 0) // now may be before the first sample
	h := l.byMAC[mac48(mac)]
	if h == nil {
		// Hosts come and go, and each new one has another MAC.
		maps.DeleteFunc(l.byMAC, func(_ mac48, o *lossHistory) bool { return o.over(second) })
		h = &lossHistory{}
		l.byMAC[mac48(mac)] = h
	}
	s := &h[second%lossMemory]
	if s.second != second {
		s.second = second
		s.samples = 0
		s.misses = 0
	}
	s.samples++
	if missed {
		s.misses++
	}
}

// loss returns the probability that a frame to mac has no answer, and errs on the high side.
func (l *losses) loss(mac net.HardwareAddr, now time.Time) float64 {
	samples, misses := l.count(mac, now)
	if samples < minSamples {
		return unknownLoss
	}
	// After no miss in n samples the loss is below 3/n, with 95 % confidence.
	return float64(misses+3) / float64(samples)
}

// count returns the samples of mac, and how many of them were missed.
func (l *losses) count(mac net.HardwareAddr, now time.Time) (samples, misses int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	h := l.byMAC[mac48(mac)]
	if h == nil {
		return 0, 0
	}
	second := int64(now.Sub(l.began) / time.Second)
	for _, s := range h {
		if second-s.second < lossMemory {
			samples += s.samples
			misses += s.misses
		}
	}
	return samples, misses
}

// proofRounds returns how many probes in a row must go unanswered on a link with the given loss. The probability that all
// their answers were merely lost is then at most 10^falseProof.
func proofRounds(loss float64) int {
	const rounding = 1e-9
	return max(minRounds, int(math.Ceil(falseProof/math.Log10(min(loss, maxLoss))-rounding)))
}

// arpLoss returns the loss to assume for ARP, given the loss of the path, which was measured mostly by ping. A network
// may treat ARP worse, so a low loss shortens a proof only if the address has stopped answering pings and no round was
// lost. A host may limit pings, so a high loss is capped by what the rounds of this proof have shown.
func arpLoss(path float64, h hint, lost, rounds int) float64 {
	refuted := max(unknownLoss, float64(lost+3)/float64(max(rounds, 1))) // see [losses.loss]
	loss := max(min(path, refuted), cleanLoss)
	if h != pingsEnded {
		loss = max(loss, unknownLoss)
	}
	if h == pingsAnswer {
		loss = max(loss, contradictedLoss)
	}
	if lost > 0 {
		loss = max(loss, unknownLoss, float64(lost+1)/float64(rounds+1))
	}
	return loss
}

// A lossSampler counts which requests to a host had no answer. The goroutine that sends them owns it.
type lossSampler struct {
	neighbors *neighbors
	neighbor  *neighbor // has a MAC
	missed    int       // how many requests in a row had no answer
}

// count counts a request whose answer should have come by now. sent is false if it could not be sent.
func (s *lossSampler) count(asked time.Time, sent bool) {
	switch mac := s.neighbor.host.MACs[0]; {
	case !s.neighbor.lastSeen().Before(asked):
		s.missed = 0
		s.neighbors.losses.add(mac, false, asked)
	case !sent, !s.neighbors.receiver.idle(): // no loss if the request was not sent, or its answer may wait unread
	case s.missed < maxMissed:
		s.missed++
		s.neighbors.losses.add(mac, true, asked)
	}
}

// longestRoundTrip is the longest round trip that a stopwatch measures. It exceeds maxAnswer, so that a host that is too slow
// can be reported.
const longestRoundTrip = 5 * time.Second

// A stopwatch measures the round trip to a host by ping. ARP cannot, because it has no sequence numbers to tell a lost
// answer from a late one.
type stopwatch struct {
	open      []sentPing // the pings without an answer, oldest first
	roundTrip time.Duration
	measured  time.Time // when the last answer was received; zero if none was
}

type sentPing struct {
	sequence uint16
	at       time.Time
}

// start records a ping.
func (s *stopwatch) start(sequence uint16, at time.Time) {
	for len(s.open) > 0 && at.Sub(s.open[0].at) > longestRoundTrip {
		s.open = s.open[1:]
	}
	s.open = append(s.open, sentPing{sequence, at})
}

// stop records an answer. The round trip rises at once and falls slowly, because a transfer fills a queue in waves.
func (s *stopwatch) stop(sequence uint16, at time.Time) {
	i := slices.IndexFunc(s.open, func(p sentPing) bool { return p.sequence == sequence })
	if i < 0 {
		return
	}
	s.roundTrip, s.measured = max(at.Sub(s.open[i].at), s.roundTrip-at.Sub(s.measured)/2), at
	s.open = slices.Delete(s.open, i, i+1) // keep the earlier pings, whose answers may still come
}

// lost reports whether more pings are lost than a link loses by chance.
func (s *stopwatch) lost() bool { return len(s.open) >= dropsAfter && s.overdue(s.open[dropsAfter-1]) }

// overdue reports whether a ping was sent so long ago that a missing answer is not merely late.
func (s *stopwatch) overdue(p sentPing) bool {
	return time.Since(p.at) > s.roundTrip+UnmeasuredSilence/2
}
