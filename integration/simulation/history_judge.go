package simulation

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/internal/report/history"
	"github.com/consul-vip/consul-vip/internal/testkit/availability"
	"github.com/consul-vip/consul-vip/lease/state"
)

// batchSpan is how long after an event's time the last of its addresses may have moved.
const batchSpan = 2 * sec

// judgeHistory checks at the end of a cluster that `consul-vip history` says nothing false. It may lack what no agent
// could know, so the more faults have met, the less is judged:
//
//   - Always, each new owner has had the address or is about to bind it, and the last event names the host that has it.
//   - If the faults came one at a time, the owners are a subsequence of the real ones.
//   - The first move after a simple fault has the real previous owner, a cause that fits, and the real downtime.
func (c *cluster) judgeHistory() {
	restored := slices.ContainsFunc(slices.Concat(c.rounds...), func(f fault) bool { return f.kind.name == "snapshot restored" })
	if c.net.client.chronicle == nil || c.failures.any() || restored { // a snapshot has older journals
		return
	}
	time.Sleep(recovers) // the journals get written
	events, tracks := c.events(), c.tracks()
	for _, e := range events {
		if err := c.judgeEvent(e, e.Time.Sub(c.log.start), tracks); err != nil {
			c.violate("the history of %v says at %s %q to %q, %s (%s), down %q, but %v",
				e.Addresses, e.Time.Sub(c.log.start), e.From, e.To, e.Cause, e.Detail, history.DownText(e.Down), err)
			return
		}
	}
	for addr, t := range tracks {
		now := t.periods[len(t.periods)-1]
		if c.log.elapsed()-now.since >= recovers && len(now.bound) == 1 && t.owner != now.bound[0] {
			c.violate("the history of %s ends with %q, but %s has it", addr, t.owner, now.bound[0])
		}
	}
}

// events does what the command does.
func (c *cluster) events() []history.Event {
	pairs := c.consul.List(history.Folder(c.keys.Folder()))
	journals := make([]history.Journal, len(pairs))
	for i, pair := range pairs {
		_ = json.Unmarshal(pair.Value, &journals[i]) // judgeCauses has checked it
	}
	return history.Merge(journals, c.currentKeys())
}

func (c *cluster) currentKeys() *state.State {
	return state.New(c.keys, c.consul.List(c.keys.Folder()), 0)
}

// tracks returns what has happened so far to each address that is judged.
func (c *cluster) tracks() map[string]*track {
	tracks, keys := map[string]*track{}, c.currentKeys()
	ordered := !slices.ContainsFunc(c.rounds, func(round []fault) bool { return len(round) > 1 })
	c.locked(func() {
		for _, addr := range c.addrs {
			t := &track{periods: slices.Concat([]period{{}}, c.net.client.chronicle.periods[addr]), ordered: ordered}
			if l := keys.Locks[addr.String()]; l.Session != "" && len(t.periods[len(t.periods)-1].bound) == 0 {
				t.proving = l.Record.Node
			}
			tracks[addr.String()] = t
		}
	})
	for _, f := range slices.Concat(c.rounds...) {
		if f.kind.name == "address reconfigured" || f.kind.name == "restart with another configuration" { // with bind = false, no kernel shows its owner
			delete(tracks, c.addrs[f.addr].String())
		}
	}
	return tracks
}

// judgeEvent returns what is false about the next event, or nil.
func (c *cluster) judgeEvent(e history.Event, at time.Duration, tracks map[string]*track) error {
	var longest time.Duration
	measured := e.Down != nil
	for _, addr := range e.Addresses {
		t := tracks[addr]
		if t == nil {
			measured = false
			continue
		}
		if !t.follow(e, at) {
			return fmt.Errorf("%s did not go there", addr)
		}
		seen := t.sight(e, at)
		switch {
		case seen.fault == "":
			measured = false
		case !fitsFault(e.Cause, seen.fault) && !c.mayReadAsOutage(e, seen):
			return fmt.Errorf("the fault was %q", seen.fault)
		case e.From != "" && seen.from != "" && e.From != seen.from:
			return fmt.Errorf("%s came from %s", addr, seen.from)
		}
		longest = max(longest, seen.down)
	}
	if measured && !c.fitsWait(e.Down.Duration(), longest) {
		return fmt.Errorf("the client has waited %s", longest)
	}
	return nil
}

// mayReadAsOutage reports whether an event blames an outage for an agent that died in the round after one.
func (c *cluster) mayReadAsOutage(e history.Event, seen sighting) bool {
	if e.Cause != cause.Outage || !fitsFault(cause.DeadProcess, seen.fault) || seen.round == 0 {
		return false
	}
	return slices.ContainsFunc(c.rounds[seen.round-1], func(f fault) bool { return f.kind.cause == availability.NoConsul })
}

// fitsWait reports whether DOWN agrees with the client. A switch that answers in the owner's place hides a part of the wait.
func (c *cluster) fitsWait(down, waited time.Duration) bool {
	return (down-waited).Abs() <= max(sec, waited/5) || (down < waited && c.net.segment.suppression == answersProbes)
}

// track follows the events of one address through its periods.
type track struct {
	periods []period
	ordered bool   // the events must pass the periods in their order
	passed  int    // the earliest period that the next event may mean
	owner   string // as of the last event
	proving string // the host that has the lock at the end, and has not bound the address yet
}

// follow reports whether the address has been where the next event says.
func (t *track) follow(e history.Event, at time.Duration) bool {
	t.owner = e.To
	for i := t.passed; i < len(t.periods) && t.periods[i].since <= at+batchSpan; i++ {
		if p := t.periods[i]; slices.Contains(p.bound, e.To) || (e.To == "" && len(p.answering) != 1) {
			if t.ordered {
				t.passed = i
			}
			return true
		}
	}
	return e.To != "" && e.To == t.proving && t.periods[len(t.periods)-1].since <= at+batchSpan
}

// sighting is what the client saw of an event at one address. It is zero unless the event means one change, which a
// simple fault has caused.
type sighting struct {
	fault string
	round int           // of the fault
	from  string        // that answered last
	down  time.Duration // before the new owner's bind
}

// sight returns what the client saw at the time of an event.
func (t *track) sight(e history.Event, at time.Duration) sighting {
	if e.From == e.To && e.Down != nil && *e.Down == 0 { // it says that nothing has moved
		return sighting{}
	}
	if e.To == "" {
		unbind := t.periods[t.change(e.From, false, at)]
		return sighting{fault: unbind.fault, round: unbind.round}
	}
	bind := t.change(e.To, true, at)
	if bind == 0 || len(t.periods[bind].answering) != 1 || len(t.periods[bind-1].answering) > 0 {
		return sighting{}
	}
	gap := bind - 1
	for gap > 0 && len(t.periods[gap-1].answering) == 0 {
		gap--
	}
	if gap == 0 || t.periods[gap].fault != t.periods[bind].fault || len(t.periods[gap-1].answering) != 1 {
		return sighting{}
	}
	return sighting{t.periods[bind].fault, t.periods[bind].round, t.periods[gap-1].answering[0], t.periods[bind].since - t.periods[gap].since}
}

// change returns the only period around a time that begins with a node's bind, or with its unbind, or else 0.
func (t *track) change(node string, binds bool, at time.Duration) (found int) {
	for i := 1; i < len(t.periods); i++ {
		has, had := slices.Contains(t.periods[i].bound, node), slices.Contains(t.periods[i-1].bound, node)
		if has == had || has != binds || (t.periods[i].since-at).Abs() > batchSpan {
			continue
		}
		if found != 0 {
			return 0
		}
		found = i
	}
	return found
}
