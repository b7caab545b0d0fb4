package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/internal/lib/clock"
)

const (
	// nudgeInterval is how often the job is evaluated while that has no effect, as while Nomad 1.11 waits for min_healthy_time.
	nudgeInterval = 5 * time.Second
	// stallMargin is how much longer than its own limits Nomad may take to go on.
	stallMargin = time.Minute
	// longestPause is the most time between two looks. From 1.11 on, Nomad would go on if a verdict came later than verdictMargin.
	longestPause = time.Second
)

var (
	errReplaced   = errors.New("somebody else has changed or stopped the job")
	errStalled    = errors.New("no further client is being updated")
	errNoAgent    = errors.New("no client has an agent that is ready")
	errUnplaced   = errors.New("has lost its agent, and Nomad places no new one")
	errIneligible = errors.New("has become ineligible in Nomad, and keeps its old agent")
	errCutOff     = errors.New("has lost its connection to Nomad since it got its new agent")
	errNoMember   = errors.New("is ready, but its agent is not among the members in this Consul")
)

// rollout brings all clients to one version of the job, for an update or for its revert.
type rollout struct {
	*Update
	before    *survey
	limits    limits
	index     uint64 // of the version
	held      bool   // the version is a held copy
	reverting bool

	trials    map[string]*trial // by allocation ID
	results   map[string]result // by client ID
	evaluated time.Time         // when the job was last registered or evaluated; zero: not in this run
	news      time.Time         // when a trial last began or ended
	busy      time.Time         // when a trial was last under way
}

// result is the verdict on a client.
type result struct {
	name  string
	fault error // nil if its agent has passed
}

func (u *Update) newRollout(before *survey, index uint64) *rollout {
	return &rollout{Update: u, before: before, limits: limitsFor(u.Config), index: index, trials: map[string]*trial{}, results: map[string]result{}}
}

// standing is where a client is in a rollout.
type standing int

const (
	off      standing = iota // Nomad updates it when it is back
	absent                   // it has no agent
	skipped                  // it keeps an earlier version, because it is ineligible
	outdated                 // it waits for its turn
	updated
)

// standingOf returns the standing of a client for a version. old is its allocation before the run, or "". A failed allocation
// gets a verdict only if it is younger. For an old one the client counts as absent, so that it gets another try.
func standingOf(c client, version uint64, old string) standing {
	switch {
	case !c.connected:
		return off
	case c.wanted() && c.alloc.JobVersion == version && (!c.ended() || c.alloc.ID != old):
		return updated
	case c.ended():
		return absent
	case !c.eligible:
		return skipped
	}
	return outdated
}

// run returns when each connected client runs the version and has its verdict. It returns the first fault of a client that had an
// agent, unless it is forced or a revert.
func (r *rollout) run(ctx context.Context) error {
	r.busy = time.Now()
	r.news = time.Now()
	for {
		clients, version, scheduling, err := r.look(ctx)
		if errors.Is(err, errReplaced) {
			return err
		}
		if err == nil {
			p, fault := r.judgeAll(ctx, clients, version, scheduling)
			switch {
			case fault != nil:
				return fault
			case scheduling || p.awaited:
			case p.outdated || r.evaluated.IsZero():
				err = r.nudge(ctx)
			case !p.open:
				return r.sumUp(clients)
			}
		}
		if time.Since(r.busy) > r.patience() {
			return cmp.Or(err, errStalled)
		}
		if !clock.Sleep(ctx, r.pause()) {
			return ctx.Err()
		}
	}
}

// pause returns the time until the next look. It grows during a long wait, as for an image, to spare Nomad's servers.
func (r *rollout) pause() time.Duration {
	return min(max(time.Since(r.news)/20, pollInterval), longestPause)
}

// patience returns how long Nomad may take to go on after the last trial. From 1.11 on it waits for min_healthy_time, and
// for the healthy_deadline of an agent that is not ready.
func (r *rollout) patience() time.Duration {
	wait := r.limits.verdict + verdictMargin + stallMargin
	for _, result := range r.results {
		if result.fault != nil {
			return wait + startLimit
		}
	}
	return wait
}

// look reads the job. It asks for the evaluations first, so that the clients show the effect of each one that has ended.
func (r *rollout) look(ctx context.Context) (clients []client, version uint64, scheduling bool, err error) {
	if scheduling, err = r.Nomad.scheduling(ctx); err != nil {
		return nil, 0, false, err
	}
	if clients, err = r.Nomad.clients(ctx); err != nil {
		return nil, 0, false, err
	}
	job, err := r.Nomad.current(ctx)
	switch {
	case err != nil:
		return nil, 0, false, err
	case *job.JobModifyIndex != r.index:
		return nil, 0, false, errReplaced
	}
	return clients, *job.Version, scheduling, nil
}

// progress says what a rollout still waits for.
type progress struct {
	outdated bool // a client waits for its turn
	open     bool // a trial is under way
	awaited  bool // on a client that had an agent, so the next client must wait
}

// judgeAll takes one step in each trial, and returns the fault that ends the rollout, if there is one.
func (r *rollout) judgeAll(ctx context.Context, clients []client, version uint64, scheduling bool) (p progress, _ error) {
	view := view{rollout: r, catalog: newCatalog(r.Consul)}
	for _, c := range clients {
		var old string
		if before, known := r.before.clients[c.id]; known {
			old = before.alloc.ID
		}
		var fault error
		switch standingOf(c, version, old) {
		case off:
			// The update itself may have cut the host off, and would do so with the next one.
			if t := r.trials[c.alloc.ID]; !r.hadAgent(c.id) || c.alloc.ID == old || t != nil && t.over {
				continue
			}
			r.trialOf(c.alloc.ID).over = true
			fault = errCutOff
		case outdated:
			p.outdated = true
			continue
		case absent:
			if scheduling || r.evaluated.IsZero() || !c.eligible || !r.mustRun(c) {
				continue
			}
			fault = errUnplaced
		case skipped:
			if r.reverting || !r.mustRun(c) {
				continue
			}
			fault = errIneligible
		case updated:
			t := r.trialOf(c.alloc.ID)
			if t.over || r.reverting && (c.alloc.ID == old || !r.hadAgent(c.id)) {
				continue
			}
			r.busy = time.Now()
			fault = view.try(ctx, c, t, c.alloc.ID != old)
			if !t.over {
				p.open = true
				p.awaited = p.awaited || r.hadAgent(c.id)
				continue
			}
		}
		if err := cmp.Or(ctx.Err(), r.conclude(c, fault)); err != nil {
			return p, err
		}
	}
	return p, nil
}

func (r *rollout) trialOf(allocID string) *trial {
	if r.trials[allocID] == nil {
		r.trials[allocID] = new(trial)
		r.news = time.Now()
	}
	return r.trials[allocID]
}

func (r *rollout) hadAgent(clientID string) bool {
	before, known := r.before.clients[clientID]
	return known && before.hasAgent()
}

// mustRun reports whether a client has failed if it ends up without the version.
func (r *rollout) mustRun(c client) bool {
	return r.hadAgent(c.id) && (r.reverting || !r.before.excluded[c.id])
}

// conclude records and shows the verdict on a client, and returns it if it ends the rollout.
func (r *rollout) conclude(c client, fault error) error {
	_, repeated := r.results[c.id] // each evaluation replaces a failed allocation
	if !repeated {
		r.news = time.Now()
	}
	r.results[c.id] = result{c.name, fault}
	switch {
	case fault == nil && r.reverting:
		r.say("%s is back", c.name)
	case fault == nil:
		r.say("%s has passed", c.name)
	case r.reverting, !r.hadAgent(c.id): // the end of the run names it
	case !r.Force:
		return fmt.Errorf("%s %w", c.name, fault)
	case !repeated:
		r.warn("%s %v", c.name, fault)
	}
	return nil
}

// nudge has Nomad update the next client.
func (r *rollout) nudge(ctx context.Context) error {
	if r.evaluated.After(r.busy) && time.Since(r.evaluated) < nudgeInterval {
		return nil
	}
	if err := r.Nomad.evaluate(ctx); err != nil {
		return err
	}
	r.evaluated = time.Now()
	return nil
}

// sumUp names the clients that an update has left without a working agent. It fails if that is all of them.
func (r *rollout) sumUp(clients []client) error {
	if r.reverting {
		return nil
	}
	err := errNoAgent
	for _, c := range clients {
		result, judged := r.results[c.id]
		switch {
		case c.off() && !judged:
			r.warn("%s is not connected to Nomad, and gets the new job without a trial when it is back", c.name)
		case judged && result.fault == nil:
			err = nil
		case judged && !r.hadAgent(c.id):
			r.warn("%s had no agent before, and %v", c.name, result.fault)
		}
	}
	return err
}

// failures returns the faults of the clients that had an agent, ordered by name, or nil.
func (r *rollout) failures() error {
	var faults []error
	for _, id := range slices.SortedFunc(maps.Keys(r.results), func(a, b string) int { return cmp.Compare(r.results[a].name, r.results[b].name) }) {
		if result := r.results[id]; result.fault != nil && r.hadAgent(id) {
			faults = append(faults, fmt.Errorf("%s %w", result.name, result.fault))
		}
	}
	return errors.Join(faults...)
}
