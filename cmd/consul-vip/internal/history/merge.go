package history

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/internal/cause"
	"github.com/consul-vip/consul-vip/lease/state"
)

const (
	// LongestMove is the longest time without an owner that still counts as one move. After a longer one, the
	// departure and the acquisition are two events.
	LongestMove = 3 * time.Second
	// aftermath is how long after an outage Consul may take to free the locks of an owner that has exited during it.
	aftermath = 30 * time.Second
	// commandSkew is how far the end of a command may be from its moves, by the clocks of two hosts.
	commandSkew = 15 * time.Second
)

// Merge returns the events in the journals, the oldest first. keys, which may be nil, add the last move of each
// address if no journal has it: its owner may be an older version, or lack the permission.
func Merge(journals []Journal, keys *state.State) []Event {
	m := merger{byAddress: map[string][]*entry{}, index: map[eventKey]int{}, events: []Event{}}
	for _, j := range journals {
		for i := range j.Entries {
			m.add(&j.Entries[i])
		}
	}
	if keys != nil {
		for name := range keys.Locks {
			if e := lastMove(keys, name, m.byAddress[name]); e != nil {
				m.add(e)
			}
		}
	}
	for addr, entries := range m.byAddress {
		slices.SortStableFunc(entries, func(a, b *entry) int { return a.Time.Compare(b.Time) })
		for _, e := range m.eventsOf(entries) {
			m.collect(addr, e)
		}
	}
	for i := range m.events {
		slices.SortFunc(m.events[i].Addresses, compareAddresses)
		m.sign(&m.events[i])
	}
	slices.SortFunc(m.events, func(a, b Event) int {
		return cmp.Or(a.Time.Compare(b.Time), compareAddresses(a.Addresses[0], b.Addresses[0]), cmp.Compare(a.To, b.To))
	})
	return m.events
}

// merger is one Merge under way.
type merger struct {
	byAddress         map[string][]*entry // acquisitions and departures
	outages, commands []*entry

	events []Event
	index  map[eventKey]int // in events
}

// eventKey is what the addresses of one event share.
type eventKey struct {
	likeness
	time int64
}

func (m *merger) add(e *entry) {
	switch e.Kind {
	case acquired, left:
		for _, addr := range e.Addresses {
			m.byAddress[addr] = append(m.byAddress[addr], e)
		}
	case outage:
		m.outages = append(m.outages, e)
	case command:
		m.commands = append(m.commands, e)
	}
}

// collect adds the event of one address to that of the addresses that moved with it.
func (m *merger) collect(addr string, e Event) {
	key := eventKey{likeness{from: e.From, to: e.To, cause: e.Cause, detail: e.Detail}, e.Time.UnixMilli()}
	i, known := m.index[key]
	if !known {
		i, m.events = len(m.events), append(m.events, e)
		m.index[key] = i
	}
	m.events[i].Addresses, m.events[i].Down = append(m.events[i].Addresses, addr), longer(m.events[i].Down, e.Down)
}

// lastMove returns the acquisition in the record of a lock, or nil if there is none or entries have it.
func lastMove(keys *state.State, name string, entries []*entry) *entry {
	r := keys.Locks[name].Record
	if keys.ServedBy(name) == "" || r.Moved == nil || r.Since == nil {
		return nil
	}
	e := &entry{Kind: acquired, Time: *r.Since, From: r.Moved.From, To: r.Node, Cause: cause.Vacant, Detail: "it had no owner", Addresses: []string{name}}
	var last *entry
	for _, o := range entries {
		if o.Kind == acquired && (last == nil || o.Time.After(last.Time)) {
			last = o
		}
		if o.Time.After(e.Time) && o.Time.Sub(*r.Since) < time.Second { // the record has whole seconds
			e.Time = o.Time.Add(time.Millisecond)
		}
	}
	switch {
	case last != nil && last.To == r.Node && r.Since.Sub(last.Time) < longestBatch:
		return nil
	case r.Moved.Reason == reasonCrashed: // the record does not tell whether the host answered
		e.Cause, e.Detail = cause.Unknown, reasonCrashed
	case e.From != "":
		e.Cause, e.Detail = explain(r.Moved)
	}
	return e
}

// eventsOf returns the events of one address, without the address. entries are ordered by time.
func (m *merger) eventsOf(entries []*entry) (events []Event) {
	joined := map[*entry]bool{}
	for i, e := range entries {
		if e.Kind != acquired {
			continue
		}
		departure := departureFor(entries, i)
		if departure == nil || joined[departure] {
			events = append(events, m.afterOutage(e.event()))
			continue
		}
		event, one := join(departure, e)
		events, joined[departure] = append(events, event), one
	}
	for _, e := range entries {
		if e.Kind == left && !joined[e] {
			events = append(events, e.event())
		}
	}
	return events
}

func (e *entry) event() Event {
	return Event{Time: e.Time, From: e.From, To: e.To, Cause: e.Cause, Detail: e.Detail, Down: e.Down, departure: e.Kind == left}
}

// departureFor returns the previous owner's entry for the acquisition entries[i], or nil. It may be the later one:
// clocks differ, and an owner that was frozen or cut off learns late that it has lost its lock.
func departureFor(entries []*entry, i int) *entry {
	from := entries[i].From
	for _, e := range slices.Backward(entries[:i]) {
		if e.Kind == left && (e.From == from || from == "") {
			return e
		}
		if e.Kind == acquired && (e.To == from || from == "") {
			break
		}
	}
	if from == entries[i].To {
		return nil
	}
	for _, e := range entries[i+1:] {
		if e.Kind == left && e.From == from {
			return e
		}
		if e.Kind == acquired && e.To == from {
			break
		}
	}
	return nil
}

// join returns the event of an acquisition after a departure, and whether it stands for both.
func join(departure, acquisition *entry) (e Event, one bool) {
	e = acquisition.event()
	gap := acquisition.Time.Sub(departure.Time)
	// A handover takes less than clocks differ, and its successor has measured it.
	if gap > 0 && (departure.To == "" || gap > LongestMove) {
		e.Down = longer(e.Down, milliseconds(gap))
	}
	if gap > LongestMove && departure.To == "" {
		e.From, e.Cause, e.Detail = "", cause.Vacant, fmt.Sprintf("it had no owner since %s left (%s)", departure.From, departure.Cause)
		return e, false
	}
	// A host that was away cannot know more than those that missed it, unless its own link was down.
	e.From = departure.From
	if e.Cause != cause.DeadHost || departure.Cause == cause.LostLink {
		e.Cause, e.Detail = departure.Cause, departure.Detail
	}
	return e, true
}

// afterOutage corrects the event of an owner that left no word, if it or its successor had lost Consul. Only the
// owner's next process knows since when the address was down.
func (m *merger) afterOutage(e Event) Event {
	if e.Detail != detailCrashed && e.Detail != detailRestarted && e.Detail != reasonCrashed {
		return e
	}
	var down *Milliseconds
	for _, o := range m.outages {
		restarted := o.From == e.From && o.AtStart
		long := (o.From == e.From || o.From == e.To) && o.Until.Sub(o.Time) >= shortestOutage
		if (!restarted && !long) || o.Time.After(e.Time) || e.Time.Sub(o.Until) > aftermath {
			continue
		}
		if restarted {
			down = longer(down, milliseconds(e.Time.Sub(o.Time)))
		}
		e.Cause, e.Detail, e.Down = cause.Outage, "its process ended while Consul did not answer", down
	}
	return e
}

// sign adds the operator whose command has caused an event, if that is known.
func (m *merger) sign(e *Event) {
	if e.Cause != cause.Requested && e.Cause != cause.Drain && e.Cause != cause.Vacant {
		return
	}
	by, nearest := "", commandSkew
	for _, c := range m.commands {
		// After a short hold, the event is that of both commands.
		matches := (c.From == e.From && c.To == e.To) || (c.From == e.From && c.To == "" && e.Cause == cause.Requested)
		if apart := c.Time.Sub(e.Time).Abs(); matches && apart < nearest {
			by, nearest = c.Detail, apart
		}
	}
	if by != "" {
		e.Detail += ", by " + by
	}
}

// compareAddresses orders addresses as numbers, after other text.
func compareAddresses(a, b string) int {
	x, _ := netip.ParseAddr(a)
	y, _ := netip.ParseAddr(b)
	return cmp.Or(x.Compare(y), cmp.Compare(a, b))
}
