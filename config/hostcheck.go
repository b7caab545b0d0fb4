package config

import "time"

// Defaults of a host_check block.
const (
	// DefaultHostCheckPause is the silence after which a host counts as dead, unless misses is set. It outlasts the pause
	// of a live migration, where a move would break every connection.
	DefaultHostCheckPause    = 800 * time.Millisecond
	DefaultHostCheckInterval = 25 * time.Millisecond
	// DefaultHostCheckMisses is [DefaultMisses] for the default interval.
	DefaultHostCheckMisses = int(DefaultHostCheckPause / DefaultHostCheckInterval)
)

const (
	// leastDefaultMisses keeps a slow check from taking some lost frames for a death.
	leastDefaultMisses = 8
	maxMisses          = 100
)

// HostCheck is how a host that may take an address over watches the owner's host.
type HostCheck struct {
	// Interval is the time between two probes, 5ms to 1s.
	Interval time.Duration
	// Misses is how many probes in a row must stay unanswered before the host counts as
	// dead, 3 to 100; 0: there is no host check.
	Misses int
}

// DefaultMisses returns the misses of a host check that sets only its interval: as many as fill [DefaultHostCheckPause],
// but 8 to 100.
func DefaultMisses(interval time.Duration) int {
	roundedUp := int((DefaultHostCheckPause + interval - 1) / interval)
	return min(max(roundedUp, leastDefaultMisses), maxMisses)
}

// hostCheckKeys are the values of a host_check block, with those that it inherits.
type hostCheckKeys struct {
	interval time.Duration
	misses   int // or unsetMisses
}

// unsetMisses stays until the end, because a vip block may have another interval than the top level.
const unsetMisses = -1

func (k hostCheckKeys) withDefaults() HostCheck {
	if k.misses == unsetMisses {
		return HostCheck{Interval: k.interval, Misses: DefaultMisses(k.interval)}
	}
	return HostCheck{Interval: k.interval, Misses: k.misses}
}

// topHostCheck checks the host_check block at the top level.
func (c *checker) topHostCheck(raw rawHostCheck) hostCheckKeys {
	return c.hostCheck(hostCheckKeys{DefaultHostCheckInterval, unsetMisses})(c.env.complete(raw, "host_check"))
}

// hostCheck returns a check of a host_check block whose missing keys are as in def.
func (c *checker) hostCheck(def hostCheckKeys) func(rawHostCheck) hostCheckKeys {
	return func(raw rawHostCheck) hostCheckKeys {
		return hostCheckKeys{
			interval: c.value(raw.Interval, def.interval, hostCheckInterval),
			misses:   c.value(raw.Misses, def.misses, misses),
		}
	}
}
