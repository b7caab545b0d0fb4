package latest

import "time"

// Slot is the grid on which [Align] lets timers fire together. Waking an idle process costs more than most
// timers' work, and with a thousand addresses some timer would always be due.
const Slot = 250 * time.Millisecond

// Align shortens d so that a timer started now fires on a multiple of [Slot] of the wall clock. It leaves
// a d below four slots as it is, because the relative change would be too large.
func Align(now time.Time, d time.Duration) time.Duration {
	if d < 4*Slot {
		return d
	}
	return Period(now, d)
}

// Period is [Align] for a loop that repeats every d, a Slot or more. If d is a multiple of Slot, only its first pause is
// shorter, and from then on the process wakes once for all such loops.
func Period(now time.Time, d time.Duration) time.Duration {
	return d - time.Duration(now.Add(d).UnixNano())%Slot
}
