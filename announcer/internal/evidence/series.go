package evidence

import (
	"slices"
	"time"
)

// lostAfter is how long a probe waits for the answer to the request after it. It must exceed the time that a request
// stays open: after a loss, answers are matched with older requests, and can confirm only probes that are older still.
const lostAfter = 2 * time.Second

// A series matches probes with the answers to the requests behind them (rule 4).
type series struct {
	waiting   []Time // when the probes were sent that no answer has used, oldest first
	confirmed []Time // when the confirmed probes were sent
	unused    Time   // just after the last answer that counted, so that none counts twice
}

func (r *series) add(probe Time) {
	r.waiting = append(slices.DeleteFunc(r.waiting, func(t Time) bool { return probe-t > lostAfter }), probe)
}

// confirm reports whether an answer confirms a probe. Its request was sent at asked or later.
//
// ARP has no sequence numbers, so when a stalled switch resumes, new answers seem to belong to the probes that it
// dropped. Those must not count. So an answer confirms the latest probe before it, and no probe is confirmed twice.
func (r *series) confirm(asked, at Time) bool {
	sent, _ := slices.BinarySearch(r.waiting, at+1)
	latest := last(r.waiting[:sent])
	if latest <= last(r.confirmed) || asked < r.waiting[0] || at < r.unused {
		return false
	}
	r.waiting = r.waiting[1:]
	r.confirmed = append(r.confirmed, latest)
	r.unused = at + 1
	return true
}

func last(times []Time) Time {
	if len(times) == 0 {
		return never
	}
	return times[len(times)-1]
}
