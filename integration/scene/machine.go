package scene

import (
	"fmt"
	"strings"
	"syscall"
	"time"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/integration/lab"
)

// excusingPart is which part of a time limit the machine must have stalled to excuse a miss: a fifth. The meter
// takes samples, so it sees only some of the delays that the programs suffer.
const excusingPart = 5

// stalls measures the machine for all tests of this process.
var stalls *lab.StallMeter

// Ran returns the time between two moments, less the stalls of the machine in it.
func Ran(from, to time.Time) time.Duration { return to.Sub(from) - stalls.Stalled(from, to) }

// Missed ends a test in which something has not happened in the time that the program allows for it. If the machine
// was late in that time, the test is skipped, and [Tries] repeats it. Otherwise the program was late, and the test fails.
//
// No test may repeat, skip or accept less because of the program's lateness in any other way.
func (c *Checks) Missed(expected string, from, to time.Time) {
	c.T.Helper()
	c.MissedInSteps(expected, from, to, 0)
}

// MissedInSteps is [Checks.Missed] for work that loses a whole step to any stall, however short.
func (c *Checks) MissedInSteps(expected string, from, to time.Time, step time.Duration) {
	c.T.Helper()
	c.missed(expected, to.Sub(from), stalls.Cost(from, to, step))
}

// MissedTakeover is [Checks.Missed] for a standby that has not stood in for a host which was silent between two moments. The host
// check must wait out its pause, so the standby has only the rest of that time for its work. A stall during the pause shortens
// that rest too, because a host check that wakes up late discards the whole interval.
func (c *Checks) MissedTakeover(from, to time.Time) {
	c.T.Helper()
	c.missed("a standby to take over after the host check's pause", to.Sub(from)-config.DefaultHostCheckPause,
		stalls.Cost(from, to, config.DefaultHostCheckInterval))
}

func (c *Checks) missed(expected string, allowed, stalled time.Duration) {
	c.T.Helper()
	report := fmt.Sprintf("expected %s within %v, of which the machine's stalls took %v", expected, allowed.Round(time.Millisecond), stalled.Round(time.Millisecond))
	if !excuses(stalled, allowed) {
		c.FailNow(report + ": the program was late")
	}
	tryAgain(c.T, report)
}

// RestartWithin is how soon after the end of a process the next one must start to have half a second before the old one's
// check can expire. On a busy machine, Docker or the unit's sandbox alone can take that long.
const RestartWithin = 3 * time.Second

// StartedLate skips a test whose supervisor has taken too long to start the program, and [Tries] repeats it.
func (c *Checks) StartedLate(took, allowed time.Duration) {
	c.T.Helper()
	tryAgain(c.T, fmt.Sprintf("expected the supervisor to start the program within %v, saw it take %v", allowed, took.Round(time.Millisecond)))
}

// excuses reports whether the machine has stalled for enough of a time to be the cause of a miss.
func excuses(stalled, allowed time.Duration) bool {
	return allowed > 0 && stalled >= allowed/excusingPart
}

// Adopts runs replace, which has a new process follow an old one, and requires the sign of an adoption. The new process
// has only until the old one's check expires, so the test needs [Tries].
func (c *Checks) Adopts(replace func(), adopted Condition) {
	c.T.Helper()
	began := time.Now()
	replace()
	allowed := max(time.Since(began), CheckTTL)
	for seen := adopted.Seen(); seen != nil; seen = adopted.Seen() {
		if Ran(began, time.Now()) > allowed+Soon {
			c.Missed(fmt.Sprintf("%s (saw %v)", adopted.Expected, seen), began, began.Add(allowed))
		}
		time.Sleep(pollPause(time.Since(began)))
	}
}

// Replace ends an owner's process by a signal, and returns the next one once that has adopted: see [Checks.Adopts].
func (s *Scene) Replace(old *lab.Process, signal syscall.Signal, start func() *lab.Process) (next *lab.Process) {
	s.T.Helper()
	s.Adopts(func() {
		s.Signal(old, signal)
		s.Await(Ended(old))
		next = start()
	}, Expect("the adoption", func() error { return Tells(next, "address adopted").Seen() }))
	return next
}

// handoverWaits are the warnings of each side of a handover, and how long it has waited before.
var handoverWaits = map[string]time.Duration{
	"no ready from the successor":        500 * time.Millisecond,
	"no release from the previous owner": 150 * time.Millisecond,
}

// HandoversInTime requires that both frames of every handover so far have arrived in time.
func (s *Scene) HandoversInTime() {
	s.T.Helper()
	for _, p := range s.Instances {
		for _, e := range p.Entries() {
			for warning, waited := range handoverWaits {
				if strings.Contains(e.Message(), warning) {
					s.Missed(fmt.Sprintf("the frame that %s lacks (%q)", p.Host.Name, e.Message()), e.Time().Add(-waited), e.Time())
				}
			}
		}
	}
}

// awaitCalm waits until the machine has not stalled for a moment: a lab that has just been closed may still keep the
// kernel from changing addresses. It gives up soon, for the tests may pass all the same.
func awaitCalm() {
	const moment = 100 * time.Millisecond
	for began := time.Now(); time.Since(began) < Slack; time.Sleep(moment / 10) {
		if now := time.Now(); stalls.Stalled(now.Add(-moment), now) < moment/2 {
			return
		}
	}
}
