package config

import (
	"fmt"
	"time"
)

// duration accepts lo to hi. The sentence bounds states these limits for an operator.
func duration(lo, hi time.Duration, bounds string) func(string) (time.Duration, string) {
	return func(s string) (time.Duration, string) {
		d, err := time.ParseDuration(s)
		if seconds, missing := time.ParseDuration(s + "s"); missing == nil && (err != nil || s == "0") {
			if unit := likelyUnit(seconds, lo, hi); unit != "" {
				return 0, fmt.Sprintf("%q has no unit. Did you mean %q?", s, s+unit)
			}
			return 0, fmt.Sprintf("%q has no unit. Add s for seconds or ms for milliseconds; %s", s, bounds)
		}
		switch {
		case err != nil:
			return 0, fmt.Sprintf("%q is not a duration. Use a value such as \"10s\" or \"1m30s\"; the units are h, m, s and ms.", s)
		case d < lo:
			return 0, fmt.Sprintf("%q is too short. %s", s, bounds)
		case d > hi:
			return 0, fmt.Sprintf("%q is too long. %s", s, bounds)
		}
		return d, ""
	}
}

// likelyUnit returns the unit of a bare number, which is given as seconds, or "" if in doubt. A wrong guess does harm: a
// timeout of 5ms fails every run, and one of 500s hides a hang.
func likelyUnit(seconds, lo, hi time.Duration) string {
	switch millis := seconds / 1000; {
	case lo <= seconds && seconds <= min(hi, time.Minute):
		return "s"
	case hi <= time.Second && DefaultHostCheckInterval <= millis && millis <= hi: // a key for fractions of a second
		return "ms"
	}
	return ""
}

var (
	// Consul's API documentation, "Create Session": "between 10s and 86400s".
	sessionTTL = duration(10*time.Second, 24*time.Hour, "session_ttl must be between 10s and 24h, the limits of Consul.")
	interval   = duration(time.Second, time.Hour, "interval must be between 1s and 1h.")

	preemptDelay = duration(time.Second, time.Hour, "preempt_delay must be between 1s and 1h.")

	// A host answers within a millisecond, but below 5 ms the scheduler of an ordinary
	// busy host counts as a miss.
	hostCheckInterval = duration(5*time.Millisecond, time.Second, "interval must be between 5ms and 1s.")
)

// checkTTL also accepts "0s", which turns the check off.
func checkTTL(s string) (time.Duration, string) {
	const bounds = `check_ttl must be between 2s and 1m, or "0s" to disable the check.`
	if d, err := time.ParseDuration(s); err == nil && d == 0 {
		return duration(0, 0, bounds)(s)
	}
	return duration(2*time.Second, time.Minute, bounds)(s)
}

// jitter accepts less than the interval, so that the next announcement always comes
// later.
func jitter(interval time.Duration) func(string) (time.Duration, string) {
	return duration(0, interval-1, fmt.Sprintf("jitter must be at least 0s and less than interval (%s).", interval))
}
