package lease

import (
	"maps"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// departureLasts is how long a node gives back the lock of a service that has left it. That covers a handover that was under
// way, and an election of Consul's leader. A later record may be about an instance on another node.
const departureLasts = 10 * time.Second

// departure says that a service has left this node, at a time on the Process's clock.
type departure struct {
	service string
	at      time.Duration
}

// recentDepartures returns the departures of the last departureLasts by lock, and forgets the others.
func (a *contenders) recentDepartures(now time.Duration) map[string]departure {
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.departures, func(_ string, d departure) bool { return now-d.at > departureLasts })
	return maps.Clone(a.departures)
}

// giveBack notes in the records of free locks that their service has left, unless a member still wants them. Such a lock was
// released before, as for a failed check. Without the note it would look like that of a service whose agent has stopped.
func (p *Process) giveBack(s *session, v *kv.State, departures map[string]departure) {
	var g errgroup.Group
	for name, d := range departures {
		l := v.Locks[name]
		// The write raises the key's index, by which the next owner would have recognized a restored record.
		record, changed := unlessRestored(v, l.Record.Orphaned(), l.Index).GiveBack(d.service, p.Node(), wallClock())
		if !changed || l.Session != "" || len(v.Interests(name)) > 0 {
			continue
		}
		g.Go(func() error {
			release := consul.Release(p.keys.Lock(name), record.Encode(), s.id)
			_, err := p.commit(s.ctx, append(p.moveLock(name, l.Index, "", s.id, record), release)...)
			return err
		})
	}
	if err := g.Wait(); err != nil {
		p.log.Debug("could not give back every lock", "error", err)
	}
}
