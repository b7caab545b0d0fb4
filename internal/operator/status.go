package operator

import (
	"cmp"
	"context"
	"iter"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// Status is a lock as Consul alone shows it.
type Status struct {
	VIP   string `json:"vip"`
	Group string `json:"group,omitempty"` // in which a member has it; empty: none
	// Service is the service that has asked for it; empty: none.
	Service string `json:"service,omitempty"`
	State   string `json:"state"`          // kv.StatusHeld, StatusForeign, StatusFree or StatusUnknown
	Node    string `json:"node,omitempty"` // that holds it, or Consul's node of a foreign session
	kv.Owner
	Since   *time.Time `json:"since,omitempty"`
	Moved   *kv.Moved  `json:"moved,omitempty"` // how it came to its owner; nil: nobody knows
	Session string     `json:"session,omitempty"`
	// Members are those that hold it or contend for it, by name.
	Members []MemberStatus `json:"members"`
	// Ineligible are the reasons of the members that cannot take it now, by node. The Note names only the first few.
	Ineligible map[string]string `json:"ineligible,omitempty"`
	// Pin is the only node that may hold it, or kv.Nobody.
	Pin string `json:"pin,omitempty"`
	// Survival is set only by the commands that show it, because it takes further requests to Consul.
	Survival kv.Survival `json:"survival,omitzero"`
	// Note tells people what the fields do not: the name of a foreign session, how a
	// lock became free, and why no member takes it.
	Note string `json:"note,omitempty"`
}

// MemberStatus is a member as a contender for one lock.
type MemberStatus struct {
	Node     string `json:"node"`
	Priority int    `json:"priority"` // lower goes first
	Drained  bool   `json:"drained"`
	Session  string `json:"session"`
	// RanksLast: for some time it comes after all others, whatever its priority, because
	// locks were taken from it: its host did not answer on the wire. Warning and Flapping set it too.
	RanksLast bool `json:"ranks_last,omitempty"`
	// Warning is the warning that the service behind the address has there: it comes after all whose service passes.
	Warning string `json:"warning,omitempty"`
	// Flapping: the service behind the address has changed between fit and unfit too often there.
	Flapping bool `json:"flapping,omitempty"`
	// Unfit is why the service behind the address is not fit there: it comes after all that
	// are fit. Empty: it is.
	Unfit string `json:"unfit,omitempty"`
}

// Follow yields the [Statuses] with the names of foreign holders, now and whenever they change, until ctx ends. While Consul
// does not answer it yields an error for each try; afterwards it yields the state even if it is the same.
func (o *Operator) Follow(ctx context.Context) iter.Seq2[[]Status, error] {
	return func(yield func([]Status, error) bool) {
		var last []Status
		for s, err := range o.states(ctx) {
			var now []Status
			if err == nil {
				now = o.statuses(ctx, s)
				if last != nil && reflect.DeepEqual(now, last) {
					continue
				}
			}
			last = now
			if !yield(now, err) {
				return
			}
		}
	}
}

func (o *Operator) statuses(ctx context.Context, s *kv.State) []Status {
	statuses := Statuses(s)
	o.NameHolders(ctx, statuses)
	return statuses
}

// Statuses returns what s shows of every lock that exists or has a contender, ordered by
// address. It asks nobody, so of a foreign lock only the session is known.
func Statuses(s *kv.State) []Status {
	names := s.Names()
	statuses := make([]Status, len(names))
	for i, name := range names {
		statuses[i] = status(s, name)
	}
	noteStrays(statuses, s.Strays())
	return statuses
}

// StatusesOf is Statuses for some locks, in their order. They may include those that a service has given back.
func StatusesOf(s *kv.State, names []string) []Status {
	statuses := make([]Status, len(names))
	for i, name := range names {
		statuses[i] = status(s, name)
	}
	noteStrays(statuses, slices.DeleteFunc(s.Strays(), func(stray kv.Stray) bool { return stray.Name == "" }))
	return statuses
}

// GivenBack is an address that is down because no service asks for it any more. [Statuses] leaves it out.
type GivenBack struct {
	VIP, Service string
	Node, Reason string // of the release
	At           time.Time
}

// GivenBackSince returns the addresses that services have given back since a time, the latest first.
func GivenBackSince(s *kv.State, since time.Time) (list []GivenBack) {
	listed := map[string]bool{}
	for _, name := range s.Names() {
		listed[name] = true
	}
	for name, l := range s.Locks {
		r := l.Record
		if r.GivenBack != nil {
			r.At = cmp.Or(r.At, r.GivenBack)
			r.Reason = kv.ErrServiceLeft.Error()
		}
		if !listed[name] && r.At != nil && r.At.After(since) {
			list = append(list, GivenBack{name, r.Service, r.Node, r.Reason, *r.At})
		}
	}
	slices.SortFunc(list, func(a, b GivenBack) int { return cmp.Or(b.At.Compare(a.At), cmp.Compare(a.VIP, b.VIP)) })
	return list
}

// NameHolders adds the nodes and the names of the sessions that hold foreign locks, as far as
// they can be read before ctx ends. It asks Consul once for each session.
func (o *Operator) NameHolders(ctx context.Context, statuses []Status) {
	known := map[string]consul.Session{}
	for i := range statuses {
		st := &statuses[i]
		if st.State != kv.StatusForeign {
			continue
		}
		session, err := o.session(ctx, st.Session)
		if err != nil || session == (consul.Session{}) {
			continue
		}
		known[st.Session] = session
		st.Node = session.Node
		st.Note = strings.TrimSuffix(session.Name+"; "+st.Note, "; ")
	}
	o.foreign.Store(&known)
}

// session reads a session. Sessions never change, so it prefers the cache of NameHolders.
func (o *Operator) session(ctx context.Context, id string) (consul.Session, error) {
	if known := o.foreign.Load(); known != nil {
		if session, ok := (*known)[id]; ok {
			return session, nil
		}
	}
	return o.consul.Session(ctx, id)
}

func status(s *kv.State, name string) Status {
	l := s.Locks[name]
	st := Status{
		VIP: name, Session: l.Session, Pin: s.Pin(name), Members: []MemberStatus{},
		Note: strings.Join(s.Remarks(name), "; "),
	}
	st.State, st.Node = s.Owner(name)
	group, _ := s.GroupOf(name)
	st.Group = group.Name
	st.Service = cmp.Or(s.Service(name), l.Record.LastService())
	// During a transfer the rest of the record is about the previous owner.
	if s.ServedBy(name) != "" {
		st.Owner = l.Record.Owner
		st.Since = l.Record.Since
		st.Moved = l.Record.Moved
	}
	for _, node := range s.Contenders(name) {
		m := s.Members[node]
		rank := m.VIPs[name]
		st.Members = append(st.Members, MemberStatus{
			Node: node, Priority: rank.Priority, Drained: s.Drained(node), Session: m.Session, RanksLast: rank.Last,
			Warning: s.WhyWarning(name, node), Flapping: slices.Contains(m.Flapping, name), Unfit: s.WhyUnfit(name, node),
		})
	}
	for node := range s.Members {
		if why := s.WhyIneligible(name, node); why != "" {
			if st.Ineligible == nil {
				st.Ineligible = map[string]string{}
			}
			st.Ineligible[node] = why
		}
	}
	return st
}
