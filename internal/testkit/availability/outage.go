package availability

import "time"

const (
	// givesWayAfter is how long an owner with on_outage = "failover" may lack Consul before a fit holder of the lock takes
	// the address over.
	givesWayAfter = 15 * time.Second
	// rejoins is how long a process may need for a new session. That time counts as a part of the outage.
	rejoins = retry + start
)

// An Outage is the latest time in which a host has lacked Consul. The zero Outage is none.
type Outage struct{ began, seen time.Duration }

// Note notes that the host lacks Consul now.
func (o *Outage) Note(now time.Duration) {
	if !o.Felt(now) {
		o.began = now
	}
	o.seen = now
}

// Felt reports whether the host lacks Consul, or may still be without a session.
func (o Outage) Felt(now time.Duration) bool { return o.seen != 0 && now-o.seen <= rejoins }

// GivesWay reports whether the outage has lasted so long that the host must give way.
func (o Outage) GivesWay(now time.Duration) bool { return o.Felt(now) && now-o.began >= givesWayAfter }
