// Package deploy updates the agents' Nomad job host by host, and reverts an update that does harm.
//
// [Update.Run] has the steps. A [survey] records the cluster before anything changes, and finds the reasons to refuse. A [rollout]
// gives each new agent a [trial], and lets Nomad go on when it has passed. The verdict compares the agent's member key with the one in the survey,
// so the package knows no list of mistakes in a configuration.
//
// The command keeps no state of its own. What a later run must know is in the job's versions: see versions.go.
//
// Nothing here depends on Nomad's version, and no goroutine is started.
package deploy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/lib/clock"
)

const (
	// pollInterval adds half its length to the time of each host. Blocking queries would not do, because Nomad has none for
	// the results of checks.
	pollInterval = 150 * time.Millisecond
	// electionTime is how long a request that must succeed is repeated. It outlasts the election of a leader.
	electionTime = 30 * time.Second
)

// Update is one run of the command.
type Update struct {
	Job    string         // in HCL
	Config *config.Config // that the job carries
	Remove []string       // the served addresses that may go
	DryRun bool
	Force  bool // refusals and failed hosts are only warnings

	Nomad  *Nomad
	Consul Cluster
	// Progress gets a line for each address that comes or goes, and for each host.
	Progress, Warnings io.Writer
}

// Run performs the update. When ctx ends, it reverts the job and waits for the changed hosts before it returns.
func (u *Update) Run(ctx context.Context) error {
	before, err := u.survey(ctx)
	if err != nil {
		return fmt.Errorf("%w\nNothing has changed.", interruptedOr(ctx, err)) //lint:ignore ST1005 it ends a paragraph
	}
	for _, line := range before.changes.lines() {
		u.say("%s", line)
	}
	if err := u.refuse(before.objections); err != nil {
		return err
	}
	if u.DryRun {
		u.say("Nothing has changed, because this is a dry run.")
		return nil
	}

	forward, err := u.begin(ctx, before)
	if err != nil {
		return err
	}
	var owners ownership
	err = forward.run(ctx)
	if err == nil {
		owners, err = u.awaitOwners(ctx, before)
	}
	if err != nil && (!u.Force || ctx.Err() != nil || errors.Is(err, errReplaced)) {
		return u.revert(context.WithoutCancel(ctx), forward, interruptedOr(ctx, err))
	}
	return u.finish(context.WithoutCancel(ctx), forward, owners, err)
}

// begin registers the held copy of the job, unless Nomad has the job or that copy already.
func (u *Update) begin(ctx context.Context, before *survey) (*rollout, error) {
	r := u.newRollout(before, before.versions.index())
	if before.works {
		if err := u.Nomad.markPassed(ctx, r.index); err != nil {
			return nil, err
		}
	}
	if before.unchanged {
		u.say("The job is unchanged.")
		return r, nil
	}
	r.held = true
	held := heldCopy(before.job, r.limits.verdict, !u.Force)
	// To register the copy of an abandoned update again would update the next host before the last one has passed.
	if differs, err := u.Nomad.differs(ctx, held); err != nil || !differs {
		return r, err
	}
	// Not with ctx: only Nomad's answer tells whether there is something to revert.
	index, err := u.Nomad.register(context.WithoutCancel(ctx), held, u.Job, r.index)
	r.index = index
	r.evaluated = time.Now()
	return r, err
}

// finish replaces the held copy by the job itself, which restarts nothing, and deletes the locks of the removed addresses.
// forced is the error that -force has kept from causing a revert, or nil.
func (u *Update) finish(ctx context.Context, r *rollout, owners ownership, forced error) error {
	index := r.index
	if r.held {
		var err error
		if index, err = u.Nomad.register(ctx, r.before.job, u.Job, index); err != nil {
			return errors.Join(forced, fmt.Errorf("%w; run the command again to finish the update", err))
		}
	}
	for _, line := range owners.lines() {
		u.say("%s", line)
	}
	if forced == nil && len(u.Config.VIPs) == 0 && owners.empty() {
		u.say("No address has an owner, because no healthy service asks for one.")
	}
	for _, old := range owners.ownerlessBefore {
		u.warn("%s had no fit owner before the update either: %s", old.name, old.why)
	}
	if err := errors.Join(forced, ownerless(owners.ownerlessAdded), u.forgetRemoved(ctx, r.before)); err != nil {
		return fmt.Errorf("the job is updated, but %w", err)
	}
	if r.flawless() {
		if err := u.Nomad.markPassed(ctx, index); err != nil {
			return err
		}
	}
	return u.Nomad.awaitScheduler(ctx)
}

// revert goes back to the last version that passed, and waits until the changed hosts are back. It returns why, with what has
// become of the job.
func (u *Update) revert(ctx context.Context, failed *rollout, why error) error {
	before := failed.before
	var current change
	err := retry(ctx, electionTime, func() (err error) {
		current, err = u.Nomad.changeSince(ctx, failed.index)
		return err
	})
	switch {
	case err != nil:
		return fmt.Errorf("%w\n%s: %w", why, notReverted, err)
	case current.byOthers:
		return fmt.Errorf("%w, so this update ends here", errReplaced)
	case current.byNomad != nil:
		if errors.Is(why, errReplaced) {
			why = current.byNomad
		}
		u.say("Nomad has reverted the job, because %v", why)
	case !failed.held:
		return why
	case before.fallback == nil:
		return fmt.Errorf("%w\nThe job is not reverted, because no earlier version of it has worked", withWayOut(why))
	default:
		u.say("Reverting to version %d, because %v", *before.fallback.Version, why)
		if current.index, err = u.Nomad.revert(ctx, current.version, *before.fallback.Version); err != nil {
			return fmt.Errorf("%w\n%s: %w", why, notReverted, err)
		}
		if passed(before.fallback) {
			// Without the mark, the next run only lacks a reason to refuse.
			_ = u.Nomad.markPassed(ctx, current.index)
		}
	}
	back := u.newRollout(before, current.index)
	back.reverting = true
	back.evaluated = time.Now()
	if err := back.run(ctx); err != nil {
		return fmt.Errorf("the job is reverted, because %w\nThe revert has not ended: %w", why, err)
	}
	if missing := back.failures(); missing != nil {
		return fmt.Errorf("the job is reverted, but that has not helped, so the cause lies outside the job:\n%w", missing)
	}
	return fmt.Errorf("the job is reverted, because %w", withWayOut(why))
}

const notReverted = "The job could not be reverted, so run the command again with the previous configuration"

// refuse returns an error with the objections. With -force, it turns into warnings those that allow it.
func (u *Update) refuse(objections []objection) error {
	var refusals []error
	for _, o := range objections {
		if u.Force && !o.firm {
			u.warn("%s", o.fault)
		} else {
			refusals = append(refusals, fmt.Errorf("- %s.\n  %s", o.fault, o.wayOut))
		}
	}
	if refusals == nil {
		return nil
	}
	return fmt.Errorf("the update is refused, and nothing has changed:\n%w", errors.Join(refusals...))
}

func (u *Update) say(format string, args ...any) {
	fmt.Fprintf(u.Progress, format+"\n", args...)
}

func (u *Update) warn(format string, args ...any) {
	fmt.Fprintf(u.Warnings, "Warning: "+format+"\n", args...)
}

// interruptedOr returns err, or the signal if that has made a request fail.
func interruptedOr(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return fmt.Errorf("the update was %w", context.Cause(ctx))
	}
	return err
}

// retry calls try until it succeeds, or for a time, and returns its last error.
func retry(ctx context.Context, limit time.Duration, try func() error) error {
	for end := time.Now().Add(limit); ; {
		err := try()
		if err == nil || time.Now().After(end) || !clock.Sleep(ctx, pollInterval) {
			return err
		}
	}
}
