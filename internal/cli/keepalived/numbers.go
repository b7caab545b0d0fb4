package keepalived

import (
	"regexp"
	"strconv"
	"time"
)

// keepalived logs a wrong number and runs on. What it makes of the number depends on the keyword.

var (
	// integer matches the start of a word as strtol(3) reads it.
	integer = regexp.MustCompile(`^[+-]?[0-9]+`)
	// decimal matches a number of seconds that may have a fraction.
	decimal = regexp.MustCompile(`^\+?(?:[0-9]+\.?[0-9]*|\.[0-9]+)$`)
)

const (
	// maxDuration is the maximum of all durations that an import sets.
	maxDuration = time.Hour
	// unlimited is the greatest result of leadingInteger.
	unlimited = 1<<31 - 1
)

// leadingInteger returns the number at the start of a word, or 0.
func leadingInteger(word string) int {
	n, _ := strconv.ParseInt(integer.FindString(word), 10, 32) // the nearest one, on overflow
	return int(n)
}

// count reads a whole number, and ignores what follows it, such as a semicolon or a unit. It returns otherwise for a
// number out of range.
func (c *comment) count(d *directive, least, most, otherwise int) int {
	n := leadingInteger(d.argument())
	switch {
	case n < least || n > most:
		c.warn(d, "keepalived ignores the value %q, so it is left out", d.argument())
		return otherwise
	case integer.FindString(d.argument()) != d.argument():
		c.warn(d, "keepalived reads only the leading digits, so it is read as %d", n)
	}
	return n
}

// timer reads advert_int or preempt_delay, and returns otherwise unless that is a plain number of seconds within the range.
// keepalived takes the digits before a unit for microseconds, which has the same effect.
func (c *comment) timer(d *directive, least, most float64, otherwise time.Duration) time.Duration {
	s, _ := strconv.ParseFloat(d.argument(), 64)
	if !decimal.MatchString(d.argument()) || s < least || s > most {
		c.warn(d, "%q has no effect in keepalived, which needs a plain number from %g to %g. It is left out", d.argument(), least, most)
		return otherwise
	}
	return fromSeconds(s)
}

// seconds reads any other duration. It returns 0 for the default.
func (c *comment) seconds(d *directive) time.Duration {
	s, _ := strconv.ParseFloat(d.argument(), 64)
	if !decimal.MatchString(d.argument()) {
		s = float64(c.count(d, 0, unlimited, 0))
	}
	if s > maxDuration.Seconds() {
		c.warn(d, "it becomes one hour, the maximum")
		return maxDuration
	}
	return fromSeconds(s)
}

func fromSeconds(s float64) time.Duration {
	return time.Duration(s * float64(time.Second)).Round(time.Millisecond)
}

// priority reads the priority of an instance.
func priority(notes *comment, d *directive) int {
	n, err := strconv.Atoi(d.argument())
	if err != nil || n < 1 || n > ownerPriority {
		notes.warn(d, "%q is not a plain number from 1 to %d, so it is read as %d, as keepalived does", d.argument(), ownerPriority, defaultPriority)
		return defaultPriority
	}
	return n
}

// refresh reads how often a master repeats its announcements. It returns 0 for the default.
func refresh(notes *comment, d *directive) time.Duration {
	interval := notes.seconds(d)
	if interval == 0 {
		notes.warn(d, "periodic announcements cannot be turned off, so the default interval applies")
		return 0
	}
	return max(interval, time.Second)
}
