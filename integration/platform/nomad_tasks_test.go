package platform

// What becomes of an address when Nomad replaces the task of its owner.

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// Lines of the log that tell how a task has followed another.
const (
	taskStarted = "consul-vip started"
	taskLeft    = "leaving the addresses to the next process"
	taskUnasked = "Nomad could not be asked why"
	taskUnheard = "no answer from Consul"
	cannotAsk   = "cannot ask Nomad"
)

// An agent that is stopped waits askWithin for Nomad to say why, and tellWithin for Consul to note the restart.
const (
	askWithin  = 450 * time.Millisecond
	tellWithin = 3 * time.Second
)

// tasks reads the logs of all allocations of the job, which needs neither Consul nor Nomad's server.
type tasks struct {
	*scene.Scene
	read func(*lab.Host) string
}

// taskLogs finds the logs below Nomad's data_dir.
const taskLogs = "alloc/*/alloc/logs/consul-vip.stderr.*"

// logged returns when a task on a host first logged a line with all texts after a time, or else the zero time.
func (s tasks) logged(h *lab.Host, since time.Time, texts ...string) (first time.Time) {
	for line := range strings.Lines(s.read(h)) {
		var e lab.Entry
		lacks := func(text string) bool { return !strings.Contains(line, text) }
		if slices.ContainsFunc(texts, lacks) || json.Unmarshal([]byte(line), &e) != nil {
			continue
		}
		if at := e.Time(); at.After(since) && (first.IsZero() || at.Before(first)) {
			first = at
		}
	}
	return first
}

// logs is met when there is such a line.
func (s tasks) logs(h *lab.Host, since time.Time, texts ...string) scene.Condition {
	return scene.Expect(fmt.Sprintf("a task on %s to log %q", h.Name, texts), func() error {
		if s.logged(h, since, texts...).IsZero() {
			return errors.New("no such line")
		}
		return nil
	})
}

// stays requires that the owner's next task adopts the address during an event, and that a connection lives on.
func (s tasks) stays(owner *lab.Host, event func()) {
	s.T.Helper()
	s.RestartClient()
	s.Await(s.ServesAll(owner))
	talk, events, began := converse(s.Scene, owner), s.Addresses.Monitor(owner), time.Now()
	event()
	s.AwaitWithin(2*scene.Soon, s.logs(owner, began, taskStarted))
	s.Await(scene.Expect("the new task to adopt the address, or to lose it", func() error {
		if scene.Removed(events, s.VIP, true).Seen() == nil {
			return nil
		}
		return s.logs(owner, began, "address adopted").Seen()
	}))
	s.Pass(scene.Calm)
	if scene.Removed(events, s.VIP, true).Seen() == nil {
		s.moved(owner, began)
	}
	talk()
	s.Equal([]string{owner.Name}, s.Pinger.Report().Hosts(), "owners seen by the client")
	s.Traffic.NoLongGap()
}

// moved ends a try in which the address should have stayed. It is repeated only if Nomad or the machine was late.
func (s tasks) moved(owner *lab.Host, since time.Time) {
	s.T.Helper()
	left, started := s.left(owner, since), s.logged(owner, since, taskStarted)
	if took := started.Sub(left); took > scene.RestartWithin {
		s.StartedLate(took, scene.RestartWithin)
	}
	s.Missed("the new task to adopt the address", left, left.Add(scene.CheckTTL))
}

// left returns when a task has left its addresses to the next one, which it must have done if Nomad and Consul answered in time.
func (s tasks) left(owner *lab.Host, since time.Time) time.Time {
	s.T.Helper()
	if at := s.logged(owner, since, taskUnasked, "deadline exceeded"); !at.IsZero() {
		s.Missed("an answer of Nomad", at.Add(-askWithin), at)
	}
	if at := s.logged(owner, since, taskUnheard); !at.IsZero() {
		s.Missed("an answer of Consul", at.Add(-tellWithin), at)
	}
	s.Holds(s.logs(owner, since, taskLeft))
	return s.logged(owner, since, taskLeft)
}

// handsOver requires that the owner transfers its lock during an event, for a reason. It returns when the event began.
func (s tasks) handsOver(owner *lab.Host, reason string, event func()) time.Time {
	s.T.Helper()
	s.RestartClient()
	s.Await(s.ServesAll(owner))
	began := time.Now()
	event()
	s.AwaitWithin(2*scene.Soon, s.logs(owner, began, "lock transferred", reason))
	s.Owner()
	s.Traffic.NoLongGap()
	return began
}

// tries runs a part of a test with [scene.Tries].
func tries(s *scene.Scene, name string, part func()) {
	whole := s.T.T
	defer func() { s.T.T = whole }()
	scene.RunTries(whole, name, func(t *testing.T) {
		s.T.T = t
		part()
		t.Log("client:", s.Pinger.Report())
	})
}
