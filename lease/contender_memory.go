package lease

import (
	"time"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// ownerMemoryLasts is how long after the latest Close a new Contender still counts as a replacement.
const ownerMemoryLasts = 10 * time.Second

// ownerMemory passes the owners that a closed Contender knew to the one that replaces it, as when an interface is created anew.
// If the lock's key has been erased, nothing else names them. Its times are on the Process's clock.
type ownerMemory struct {
	byName map[string][]kv.Before
	until  time.Duration
}

// put remembers the hosts that may have the address according to a lock's last record.
func (m *ownerMemory) put(name string, last kv.Record, now time.Duration) {
	if now >= m.until {
		m.byName = map[string][]kv.Before{}
	}
	m.byName[name], m.until = last.Orphaned().PreviousOwners().Without("").All(), now+ownerMemoryLasts
}

// take returns the owners of a lock, and forgets them.
func (m *ownerMemory) take(name string, now time.Duration) []kv.Before {
	if now >= m.until {
		return nil
	}
	defer delete(m.byName, name)
	return m.byName[name]
}
