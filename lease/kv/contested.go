package kv

import "time"

// contestedBackoffLimit is the longest time for which a contested lock is left alone.
const contestedBackoffLimit = time.Minute

// Contested describes a stranger: a station that had a lock's address, and is not one of the
// agents. It stays in the records of the lock for some minutes.
type Contested struct {
	MAC string `json:"mac"` // the stranger's MAC
	By  string `json:"by"`  // the node that met the stranger last
	// Tries counts the encounters after the first.
	Tries int       `json:"tries"`
	Since time.Time `json:"since"` // the first encounter
	At    time.Time `json:"at"`    // the latest encounter
}

// Backoff is for how long every agent leaves the lock alone after it has seen
// the record: not at all after the first encounter, which may have been a single
// forged frame, then 1 s, doubling up to a minute.
func (c *Contested) Backoff() time.Duration {
	if c == nil || c.Tries <= 0 {
		return 0
	}
	return min(time.Second<<min(c.Tries-1, 16), contestedBackoffLimit)
}
