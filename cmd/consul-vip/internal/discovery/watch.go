// Package discovery finds the addresses that services ask for by a tag.
//
// [Watch] polls the local Consul agent, in the goroutine of its caller, and reports the services that have such a
// tag. [Decision.Next] decides which of their requests this host serves; it does no I/O. The package starts no
// goroutine.
package discovery

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/lease/consul"
)

const (
	// pollInterval leaves most of two seconds to the takeover. Each of the agent's services adds pollPerService, up to
	// twice as much in all, because both sides encode the whole list each time.
	pollInterval   = 500 * time.Millisecond
	pollPerService = time.Millisecond
	// confirmDelay is the time until a new instance is read again. Nomad registers a service before its checks, so
	// the first sight of it says nothing of its health.
	confirmDelay = 250 * time.Millisecond
	// restartGrace is how long a Consul agent that has restarted may lack a service, or the result of a check. Nomad
	// registers its services again every 30 s.
	restartGrace = 30 * time.Second
	// deniedPause is the time between two requests for a service that the token may not read.
	deniedPause = 5 * time.Second
)

// Agent is the local Consul agent: *consul.Client.
type Agent interface {
	LocalServices(ctx context.Context) (map[string]consul.LocalService, error)
	CriticalChecks(ctx context.Context) (map[string]consul.CriticalCheck, error)
	Registered(ctx context.Context, id string) (bool, error)
}

// Health is that of an instance. A greater one is better.
type Health int

// The healths. An instance is healthy if none of its checks, and none of its node's, is critical.
const (
	Unhealthy Health = iota
	Unknown          // it was seen only once
	Healthy
)

// Instance is an instance of a service on this host that has tags for this program.
type Instance struct {
	ID, Service string
	Tags        []string // only those; callers must not change them
	Health      Health
}

// Poll is the result of reading the agent once.
type Poll struct {
	// Instances are ordered by age, the oldest first. An error removes none.
	Instances []Instance
	Err       error
}

// Watch polls the agent until ctx ends, and reports after each poll. report must not block.
func Watch(ctx context.Context, agent Agent, report func(Poll)) {
	w := watcher{agent: agent}
	for {
		pause, err := w.poll(ctx)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			w.doubt()
		}
		report(Poll{w.instances(), cmp.Or(err, w.denied())})
		if !consul.Sleep(ctx, pause) {
			return
		}
	}
}

// watcher remembers the instances from one poll to the next.
type watcher struct {
	agent Agent
	known []*tracked
}

// tracked is an instance that the agent has listed.
type tracked struct {
	Instance
	graceUntil time.Time // after a failed poll, until the agent has listed and checked the instance again
	denied     error     // the token may not read it any more
	askAt      time.Time // after a denial
}

// poll reads the agent, and returns the time until the next poll.
func (w *watcher) poll(ctx context.Context) (time.Duration, error) {
	// The checks come first: a service that leaves between the two requests would otherwise seem to have no
	// critical check.
	checks, err := w.agent.CriticalChecks(ctx)
	if err != nil {
		return pollInterval, err
	}
	services, err := w.agent.LocalServices(ctx)
	if err != nil {
		return pollInterval, err
	}
	pause := min(pollInterval+time.Duration(len(services))*pollPerService, 2*pollInterval)
	critical := map[string][]consul.CriticalCheck{}
	for _, c := range checks {
		critical[c.ServiceID] = append(critical[c.ServiceID], c)
	}
	w.known = slices.DeleteFunc(w.known, func(t *tracked) (gone bool) {
		s, listed := services[t.ID]
		switch {
		case listed && s.Name == t.Service:
			delete(services, t.ID)
			t.update(tagsOf(s), slices.Concat(critical[t.ID], critical[""]))
			gone = len(t.Tags) == 0
		case listed: // another service has the ID now
			gone = true
		case err == nil:
			gone, err = t.gone(ctx, w.agent)
		}
		return gone
	})
	if w.add(services) {
		pause = confirmDelay
	}
	return pause, err
}

// add tracks the new services that have tags, and reports whether there is one.
func (w *watcher) add(services map[string]consul.LocalService) bool {
	before := len(w.known)
	for id, s := range services {
		if tags := tagsOf(s); len(tags) > 0 {
			w.known = append(w.known, &tracked{Instance: Instance{id, s.Name, tags, Unknown}})
		}
	}
	slices.SortFunc(w.known[before:], func(a, b *tracked) int { return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.ID, b.ID)) })
	return len(w.known) > before
}

// tagsOf returns the tags that are meant for this program. A sidecar proxy has none: it inherits those of its service.
func tagsOf(s consul.LocalService) []string {
	if s.Kind == api.ServiceKindConnectProxy {
		return nil
	}
	return slices.DeleteFunc(s.Tags, func(tag string) bool { return !meant(tag) })
}

// update notes that the agent has listed the instance, with these critical checks.
func (t *tracked) update(tags []string, critical []consul.CriticalCheck) {
	t.Tags, t.denied = tags, nil
	if len(critical) > 0 && t.Health == Healthy && !slices.ContainsFunc(critical, t.hasRun) {
		return
	}
	t.graceUntil, t.Health = time.Time{}, Healthy
	if len(critical) > 0 {
		t.Health = Unhealthy
	}
}

// hasRun reports whether a critical check has a result. Until its first run, also after a restart of the agent, it
// is critical without output. The same may be the result of a script or of a TTL check.
func (t *tracked) hasRun(c consul.CriticalCheck) bool {
	switch c.Type {
	case "http", "tcp", "udp", "grpc", "h2ping":
		return c.Output != ""
	}
	return c.Output != "" || time.Now().After(t.graceUntil)
}

// gone reports whether an instance that the agent has not listed has left. The list also lacks what the token
// may not read.
func (t *tracked) gone(ctx context.Context, agent Agent) (bool, error) {
	if now := time.Now(); now.Before(t.graceUntil) || (t.denied != nil && now.Before(t.askAt)) {
		return false, nil
	}
	registered, err := agent.Registered(ctx, t.ID)
	if consul.HTTPStatus(err) == http.StatusForbidden {
		t.denied, t.askAt = err, time.Now().Add(deniedPause)
		return false, nil
	}
	return err == nil && !registered, err
}

// doubt notes that the agent may be restarting.
func (w *watcher) doubt() {
	until := time.Now().Add(restartGrace)
	for _, t := range w.known {
		t.graceUntil = until
	}
}

// denied returns the first denial, or nil.
func (w *watcher) denied() error {
	for _, t := range w.known {
		if t.denied != nil {
			return t.denied
		}
	}
	return nil
}

func (w *watcher) instances() []Instance {
	all := make([]Instance, len(w.known))
	for i, t := range w.known {
		all[i] = t.Instance
	}
	return all
}
