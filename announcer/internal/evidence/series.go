package evidence

import (
	"slices"
	"time"
)

// lostAfter is how long a probe waits for the answer to the request behind it. It is longer than a request stays open, or
// answers that are taken for those of lost requests would never find a probe.
const lostAfter = 2 * time.Second

// A series matches probes with the answers to the requests behind them (rule 4).
type series struct {
	waiting   []Time // when the probes were sent that no answer has used, oldest first
	confirmed []Time // likewise, those that count
	unused    Time   // an answer counts only if it arrives then or later
}

func (r *series) add(probe Time) {
	r.waiting = append(slices.DeleteFunc(r.waiting, func(t Time) bool { return probe-t > lostAfter }), probe)
}

// confirm reports whether an answer confirms a probe. Its request was sent at asked or later.
//
// ARP has no sequence numbers, so after a blackout an answer seems to belong to a probe that was lost. That is why the
// latest probe before the answer counts, and only once.
func (r *series) confirm(asked, at Time) bool {
	sent, _ := slices.BinarySearch(r.waiting, at+1)
	latest := last(r.waiting[:sent])
	if latest <= last(r.confirmed) || asked < r.waiting[0] || at < r.unused {
		return false
	}
	r.waiting, r.confirmed, r.unused = r.waiting[1:], append(r.confirmed, latest), at+1
	return true
}

func last(times []Time) Time {
	if len(times) == 0 {
		return never
	}
	return times[len(times)-1]
}
