package history

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/discovery"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/link"
	"github.com/consul-vip/consul-vip/internal/cause"
	"github.com/consul-vip/consul-vip/lease"
	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/state"
	"github.com/consul-vip/consul-vip/netif"
)

var noon = time.Date(2026, 5, 4, 12, 0, 0, 0, time.UTC)

func at(ms int) time.Time { return noon.Add(time.Duration(ms) * time.Millisecond) }

func got(ms int, from, to string, c cause.Cause, addresses ...string) entry {
	if addresses == nil {
		addresses = []string{"10.0.0.1"}
	}
	return entry{Kind: acquired, Time: at(ms), From: from, To: to, Cause: c, Detail: "found", Addresses: addresses}
}

// orphaned is h2's acquisition of a lock that h1 has left without a word.
func orphaned(ms int) entry {
	e := got(ms, "h1", "h2", cause.DeadProcess)
	e.Detail, e.Down = detailCrashed, milliseconds(7*time.Millisecond)
	return e
}

func gave(ms int, from, to string, c cause.Cause, addresses ...string) entry {
	e := got(ms, from, to, c, addresses...)
	e.Kind, e.Detail = left, "told"
	return e
}

// lines has one line for each event.
func lines(events []Event) (texts []string) {
	for _, e := range events {
		texts = append(texts, fmt.Sprintf("%d %v %s>%s %s (%s) %s", e.Time.Sub(noon).Milliseconds(), e.Addresses, e.From, e.To, e.Cause, e.Detail, DownText(e.Down)))
	}
	return texts
}

func TestMerge(t *testing.T) {
	away := func(node string, from, until int, atStart bool) entry {
		return entry{Kind: outage, From: node, Time: at(from), Until: at(until), AtStart: atStart}
	}
	for name, tt := range map[string]struct {
		entries []entry
		want    []string
	}{
		"handover":                        {[]entry{gave(0, "h1", "h2", cause.FailedCheck), got(1, "h1", "h2", cause.Unknown)}, []string{"1 [10.0.0.1] h1>h2 failed-check (told) "}},
		"the successor's clock is behind": {[]entry{gave(900, "h1", "h2", cause.Stop), got(1, "h1", "h2", cause.Stop)}, []string{"1 [10.0.0.1] h1>h2 stop (told) "}},
		"a short gap":                     {[]entry{gave(0, "h1", "", cause.RemovedLock), got(120, "h1", "h2", cause.DeadProcess)}, []string{"120 [10.0.0.1] h1>h2 removed-lock (told) 120ms"}},
		"the key was deleted":             {[]entry{gave(0, "h1", "", cause.RemovedLock), got(1500, "", "h1", cause.Vacant)}, []string{"1500 [10.0.0.1] h1>h1 removed-lock (told) 1.5s"}},
		"a long gap": {[]entry{gave(0, "h1", "", cause.Stop), got(60000, "h1", "h2", cause.Stop)}, []string{
			"0 [10.0.0.1] h1> stop (told) ", "60000 [10.0.0.1] >h2 vacant (it had no owner since h1 left (stop)) 1m0s",
		}},
		"a victim knows of its link": {[]entry{got(0, "h1", "h2", cause.DeadHost), gave(40, "h1", "", cause.LostLink)}, []string{"0 [10.0.0.1] h1>h2 lost-link (told) "}},
		"a host that was away":       {[]entry{got(0, "h1", "h2", cause.DeadHost), gave(90000, "h1", "", cause.Outage)}, []string{"0 [10.0.0.1] h1>h2 dead-host (found) "}},
		"a later tenure explains no earlier one": {
			[]entry{got(0, "h1", "h2", cause.DeadProcess), got(9000, "h2", "h1", cause.DeadProcess), gave(20000, "h1", "", cause.Stop)},
			[]string{"0 [10.0.0.1] h1>h2 dead-process (found) ", "9000 [10.0.0.1] h2>h1 dead-process (found) ", "20000 [10.0.0.1] h1> stop (told) "},
		},
		"two successors": {
			[]entry{gave(0, "h1", "", cause.Stop, "10.0.0.2", "10.0.0.3", "10.0.0.10"), got(5, "h1", "h2", cause.Stop, "10.0.0.10", "10.0.0.2"), got(7, "h1", "h3", cause.Stop, "10.0.0.3")},
			[]string{"5 [10.0.0.2 10.0.0.10] h1>h2 stop (told) 5ms", "7 [10.0.0.3] h1>h3 stop (told) 7ms"},
		},
		"restarted in an outage": {[]entry{away("h1", 0, 4000, true), orphaned(6000)}, []string{"6000 [10.0.0.1] h1>h2 outage (its process ended while Consul did not answer) 6s"}},
		"the successor saw it":   {[]entry{away("h2", 0, 40000, false), orphaned(41000)}, []string{"41000 [10.0.0.1] h1>h2 outage (its process ended while Consul did not answer) "}},
		"an outage long before":  {[]entry{away("h2", 0, 40000, false), orphaned(99000)}, []string{"99000 [10.0.0.1] h1>h2 dead-process (" + detailCrashed + ") 7ms"}},
		"another host's outage":  {[]entry{away("h3", 0, 40000, false), orphaned(41000)}, []string{"41000 [10.0.0.1] h1>h2 dead-process (" + detailCrashed + ") 7ms"}},
		"a command": {
			[]entry{got(0, "h1", "h2", cause.Requested), got(900, "h2", "h1", cause.Requested), {Kind: command, Time: at(60), From: "h1", To: "h2", Detail: "ann@h9"}},
			[]string{"0 [10.0.0.1] h1>h2 requested (found, by ann@h9) ", "900 [10.0.0.1] h2>h1 requested (found) "},
		},
		"a kind of a later version": {[]entry{{Kind: "bid", Addresses: []string{"10.0.0.1"}}}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			assert.Equal(t, tt.want, lines(Merge([]Journal{{Entries: tt.entries}}, nil)))
		})
	}
}

func TestMergeAddsTheLastMoveOfAnOlderOwner(t *testing.T) {
	record := state.Record{State: state.RecordHeld, Node: "h2", Session: "s2", Since: &noon, Moved: &state.Moved{From: "h1", Reason: "stopped by signal: terminated"}}
	keys := state.New(state.NewKeys("p"), api.KVPairs{{Key: "p/10.0.0.1/.lock", Value: record.Encode(), Session: "s2"}}, 1)
	merged := func(entries ...entry) []string { return lines(Merge([]Journal{{Entries: entries}}, keys)) }
	assert.Equal(t, []string{"0 [10.0.0.1] h1>h2 stop (stopped by signal: terminated) "}, merged())
	assert.Equal(t, []string{"601 [10.0.0.1] h1>h2 stop (told) "}, merged(gave(600, "h1", "h2", cause.Stop)))
	assert.Equal(t, []string{"600 [10.0.0.1] h1>h2 stop (found) "}, merged(got(600, "h1", "h2", cause.Stop)))
}

// A record of an older version has only the text of the error.
func TestCauses(t *testing.T) {
	for want, errs := range map[cause.Cause][]error{
		cause.Requested:   {state.ErrPinned, state.ErrMoved, state.ErrRequested, state.ErrNobody},
		cause.Drain:       {state.ErrDrained},
		cause.Ranking:     {state.ErrPreempted, state.ErrApart, state.ErrPartial},
		cause.FailedCheck: {state.ErrUnfit, discovery.ErrUnhealthy, errors.New("check web: the link is down")},
		cause.ServiceLeft: {state.ErrServiceLeft},
		cause.LostLink:    {link.ErrDown, link.ErrDeadEnd, announcer.ErrInterfaceGone, netif.ErrNoInterface},
		cause.Conflict:    {netif.ErrForeign},
		cause.RemovedLock: {lease.ErrLockLost, fmt.Errorf("%w: %w", lease.ErrSessionLost, consul.ErrNoSession)},
		cause.Unknown:     {errors.New("a reason of a later version")},
	} {
		for _, err := range errs {
			for _, how := range []string{"", "released: ", "transferred to h2: "} {
				why, _ := explain(&state.Moved{Reason: how + err.Error()})
				assert.Equal(t, want, why, "%s%s", how, err)
			}
		}
	}
	lost := fmt.Errorf("%w: its key has no session", lease.ErrLockLost)
	for want, d := range map[cause.Cause]Departure{
		cause.RemovedLock: {Reason: lost},
		cause.DeadProcess: {Reason: lost, Paused: true},
		cause.Outage:      {Reason: lost, Outage: true},
		cause.LostLink:    {Reason: lost, Outage: true, LinkDown: true},
		cause.ServiceLeft: {Reason: fmt.Errorf("transferred to h2: %w", state.ErrUnfit), Unfit: state.ErrServiceLeft},
		cause.Stop:        {Reason: cause.Stop.Errorf("stopped by signal: terminated"), Outage: true, Paused: true},
	} {
		why, _ := d.explain()
		assert.Equal(t, want, why, "%+v", d)
	}
}

func TestTheCauseInARecordCountsWhateverItsText(t *testing.T) {
	for _, reason := range []string{"a reason of a later version", "stopped by signal: terminated"} {
		record := state.Record{State: state.RecordReleased, Node: "h1", Reason: reason, Cause: string(cause.Reload)}
		assert.Equal(t, likeness{acquired, "h1", "h2", cause.Reload, reason}, Acquisition{Previous: state.ParseRecord(record.Encode())}.entry("h2"))
	}
}

func TestAnOwnerThatLeftNoWord(t *testing.T) {
	orphan := state.Record{State: state.RecordHeld, Node: "h1"}
	assert.Equal(t, likeness{acquired, "h1", "h2", cause.DeadProcess, detailCrashed}, Acquisition{Previous: orphan}.entry("h2"))
	assert.Equal(t, likeness{acquired, "h1", "h2", cause.DeadHost, detailSilent}, Acquisition{Previous: orphan, Silent: true}.entry("h2"))
	assert.Equal(t, likeness{acquired, "h1", "h1", cause.DeadProcess, detailRestarted}, Acquisition{Previous: orphan, Silent: true}.entry("h1"))
	assert.Equal(t, "h2", Acquisition{Previous: orphan, Resumed: true}.entry("h2").from)
}

func TestFollowerTellsEachEventOnce(t *testing.T) {
	entries := []entry{got(0, "", "h1", cause.Vacant)}
	f := follower{seen: timesOf([]Journal{{Entries: entries}})}
	news := func(more ...entry) []string {
		entries = append(entries, more...)
		return lines(f.news([]Journal{{Entries: entries}}))
	}
	assert.Empty(t, news(gave(9000, "h1", "", cause.Conflict)), "the successor may be about to write")
	assert.Equal(t, []string{"9100 [10.0.0.1] h1>h2 conflict (told) 100ms"}, news(got(9100, "h1", "h2", cause.Conflict)))
	assert.Empty(t, news(gave(20000, "h2", "", cause.Stop)))
	assert.Equal(t, []string{"20000 [10.0.0.1] h2> stop (told) "}, news())
	entries = append(entries[:2], entries[3])
	assert.Empty(t, news(), "an old acquisition was dropped")
}
