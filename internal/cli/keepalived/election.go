package keepalived

import "time"

const (
	defaultPriority = 100
	ownerPriority   = 255  // of the address owner (RFC 5798, section 5.2.4)
	maxDelaySeconds = 1000 // of keepalived's preempt_delay
)

// election holds the settings of a vrrp_instance that decide which host is the master.
type election struct {
	state     string // MASTER, BACKUP, or "" if it is not set
	priority  int    // the highest is preferred; 0 if it is not set
	nopreempt bool
	delay     time.Duration
	strict    bool
}

// effective returns the settings as keepalived applies them. It derives the state and the priority
// from each other, and clears the settings that contradict them.
func (e election) effective() election {
	switch {
	case e.priority != 0:
	case e.state == "MASTER":
		e.priority = ownerPriority
	default:
		e.priority = defaultPriority
	}
	if e.state == "" || e.strict {
		e.state = "BACKUP"
		if e.priority == ownerPriority {
			e.state = "MASTER"
		}
	}
	if e.state == "MASTER" || e.priority == ownerPriority {
		e.nopreempt = false
	}
	if e.state == "MASTER" || e.strict || e.nopreempt {
		e.delay = 0
	}
	return e
}

// sameAs reports whether two effective settings prefer the same hosts at the same times.
func (e election) sameAs(other election) bool {
	return e.priority == other.priority && e.nopreempt == other.nopreempt && e.delay == other.delay
}
