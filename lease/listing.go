package lease

import (
	"cmp"
	"slices"

	"github.com/consul-vip/consul-vip/internal/printable"
	"github.com/consul-vip/consul-vip/lease/state"
)

// listing is what the member key says about one lock. The zero listing does not name the lock.
type listing struct {
	contends   bool   // this process holds the lock, or can take it
	priority   int    // if it contends; without the offset of the process
	unfit      string // if it contends: why others should go first
	ineligible string // if it does not contend: why not
	failing    string // if it holds the lock: what does not work
	group      string
	service    string
	strict     bool
}

// listing returns how the lock is to be listed now. The caller holds the mutex of contenders.
func (c *Contender) listing() listing {
	lock, _ := c.wanted.Get()
	if !c.held && (lock.ineligible() != nil || c.heldOff != 0) {
		return listing{ineligible: reasonOf(lock.ineligible()), group: lock.Group, service: lock.Service, strict: lock.Strict}
	}
	l := listing{contends: true, priority: lock.Priority, unfit: reasonOf(lock.Unfit), group: lock.Group, service: lock.Service, strict: lock.Strict}
	if c.held {
		l.failing = reasonOf(lock.Failing)
	}
	return l
}

// reasonOf is an error as a member tells it: just as it is read from Consul again, or the member would
// write its key for ever. It is empty for nil only.
func reasonOf(err error) string {
	if err == nil {
		return ""
	}
	return cmp.Or(printable.Line(err.Error()), "unknown")
}

// change changes facts of the lock under the mutex of contenders. It tells keepMember only if the lock is
// listed differently then: that goroutine goes through all locks, and thousands may change hands at once.
func (c *Contender) change(f func()) {
	all := &c.keeper.contenders
	all.mu.Lock()
	defer all.mu.Unlock()
	before := c.listing()
	f()
	if c.listing() != before {
		all.changes.Set(struct{}{})
	}
}

// member returns this process as a member: its priority for each lock that it holds or
// can take, the others by the reason why it cannot take them, and its own description.
// It also returns whether the process is about to end, and a channel that closes when
// any of these changes.
func (a *contenders) member() (m state.Member, leaving bool, changed <-chan struct{}) {
	_, changed = a.changes.Get()
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.leaving {
		return state.Member{}, true, changed // its key is deleted, and each of its locks changes now
	}
	m = state.Member{
		VIPs: make(map[string]int, len(a.byName)), Ineligible: map[string][]string{}, Unfit: map[string][]string{}, Failing: map[string][]string{},
		Groups: map[string][]string{}, Services: map[string][]string{}, Owner: a.owner, Taken: a.setback.taken,
	}
	for name, c := range a.byName {
		l := c.listing()
		if l.contends {
			m.VIPs[name] = clamp(l.priority+a.offset, 0, state.MaxPriority)
		}
		if l.unfit != "" {
			m.MarkUnfit(name, l.unfit)
		}
		if l.ineligible != "" {
			m.Ineligible[l.ineligible] = append(m.Ineligible[l.ineligible], name)
		}
		if l.failing != "" {
			m.Failing[l.failing] = append(m.Failing[l.failing], name)
		}
		if l.strict {
			m.Strict = append(m.Strict, name)
		}
		if l.group != "" {
			group := printable.Line(l.group)
			m.Groups[group] = append(m.Groups[group], name)
		}
		if l.service != "" {
			service := printable.Line(l.service)
			m.Services[service] = append(m.Services[service], name)
		}
	}
	for _, lists := range []map[string][]string{m.Ineligible, m.Unfit, m.Failing, m.Groups, m.Services} {
		for _, names := range lists {
			slices.Sort(names)
		}
	}
	slices.Sort(m.Strict)
	if a.setback.active {
		m.RankLast()
	}
	return m, false, changed
}
