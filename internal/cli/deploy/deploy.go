// Package deploy updates the agents' Nomad job host by host, and reverts an update that does harm.
//
// [Update.Run] has the steps. A [survey] records the cluster before anything changes, and finds the reasons to refuse. A [rollout]
// gives each new agent a [trial], and lets Nomad go on when it has passed. The verdict compares the agent's member key with the one in the survey,
// so the package knows no list of mistakes in a configuration.
//
// The command keeps no state of its own. What a later run must know is in the job's versions: see versions.go.
//
// The same steps serve all versions of Nomad. The package starts no goroutine.
package deploy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/nomad/api"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/lib/clock"
)

const (
	// pollInterval adds half its length to the time of each host. Blocking queries would not do, because Nomad has none for
	// the results of checks.
	pollInterval = 150 * time.Millisecond
	// electionTime is how long the command waits for Nomad to recover, as by electing a leader or by noticing a dead client.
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
		return unchangedBy(ctx, err)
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
	if before.works && !isHeld(before.versions.current()) {
		if err := u.Nomad.markPassed(ctx, r.index); err != nil {
			return nil, unchangedBy(ctx, err)
		}
	}
	if before.unchanged {
		u.say("The job is unchanged.")
		return r, nil
	}
	r.held = true
	held := heldCopy(before.job, r.limits.verdict, !u.Force && before.nomadMayRevert())
	switch differs, err := u.Nomad.differs(ctx, held); {
	case err != nil:
		return nil, unchangedBy(ctx, err)
	case !differs: // to register an abandoned copy again would update the next host before the last one has passed
		return r, nil
	}
	// Not with ctx: only Nomad's answer tells whether there is something to revert.
	index, err := u.Nomad.register(context.WithoutCancel(ctx), held, u.Job, r.index)
	if err != nil {
		return nil, fmt.Errorf("%w\nIf Nomad has got the job all the same, one host runs it, so run the command again", err)
	}
	r.index = index
	r.evaluated = time.Now()
	return r, nil
}

// finish replaces the held copy by the job itself, which restarts nothing, and deletes the locks of the removed addresses.
// forced is the error that -force has kept from causing a revert, or nil.
func (u *Update) finish(ctx context.Context, r *rollout, owners ownership, forced error) error {
	if err := u.release(ctx, r, forced == nil && r.failures() == nil); err != nil {
		return errors.Join(forced, fmt.Errorf("%w\nRun the command again to finish the update", err))
	}
	for _, line := range owners.lines() {
		u.say("%s", line)
	}
	if forced == nil && owners.empty() {
		u.say("No address has an owner, because no healthy service asks for one.")
	}
	for _, old := range owners.ownerlessBefore {
		u.warn("%s had no fit owner before the update either: %s", old.name, old.why)
	}
	if err := errors.Join(forced, ownerless(owners.ownerlessAdded), u.forgetRemoved(ctx, r.before)); err != nil {
		return fmt.Errorf("the job is updated, but %w", err)
	}
	return nil
}

// release ends the hold, and marks the job if all hosts have passed.
func (u *Update) release(ctx context.Context, r *rollout, allPassed bool) (err error) {
	job := r.before.job
	if !allPassed {
		job = withoutAutoRevert(job)
	}
	index := r.index
	if r.held {
		if index, err = u.Nomad.register(ctx, job, u.Job, index); err != nil {
			return err
		}
	}
	if allPassed {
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
	var (
		current change
		err     error
	)
	await(ctx, electionTime, func() bool {
		current, err = u.Nomad.changeSince(ctx, failed.index)
		return err == nil
	})
	if err != nil {
		return fmt.Errorf("%w\n%s: %w", why, notReverted, err)
	}
	switch wayBackFrom(current, failed.held, before.fallback) {
	case leaveToOthers:
		return fmt.Errorf("%w, so this update ends here", errReplaced)
	case followNomad:
		if errors.Is(why, errReplaced) {
			why = current.byNomad
		}
		u.say("Nomad has reverted the job, because %v", why)
	case nothingChanged:
		return why
	case noFallback:
		return fmt.Errorf("%w\nThe job is not reverted, because no earlier version of it has worked", withWayOut(why))
	case revertToFallback:
		u.say("Reverting to version %d, because %v", *before.fallback.Version, why)
		if current.index, err = u.Nomad.revert(ctx, current.version, *before.fallback.Version); err != nil {
			return fmt.Errorf("%w\n%s: %w", why, notReverted, err)
		}
		if passed(before.fallback) || before.works {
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
		return fmt.Errorf("the job is reverted, because %w\nBut not all hosts are back, so the cause may lie outside the job:\n%w", why, missing)
	}
	return fmt.Errorf("the job is reverted, because %w", withWayOut(why))
}

// wayBack is what is left to do after an update has failed.
type wayBack int

const (
	revertToFallback wayBack = iota
	followNomad              // Nomad has reverted the job by itself
	leaveToOthers            // somebody else has changed or stopped the job
	nothingChanged           // the job is as it was before this run
	noFallback               // no earlier version has worked
)

// wayBackFrom decides how a failed update ends. held says that the update has run a held copy. fallback may be nil.
func wayBackFrom(current change, held bool, fallback *api.Job) wayBack {
	switch {
	case current.byOthers:
		return leaveToOthers
	case current.byNomad != nil:
		return followNomad
	case !held:
		return nothingChanged
	case fallback == nil:
		return noFallback
	case *fallback.Version == current.version:
		return nothingChanged
	}
	return revertToFallback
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

// unchangedBy returns the error of a step before the update.
func unchangedBy(ctx context.Context, err error) error {
	return fmt.Errorf("nothing has changed: %w", interruptedOr(ctx, err))
}

// await calls done until it returns true, for a limited time.
func await(ctx context.Context, limit time.Duration, done func() bool) {
	end := time.Now().Add(limit)
	for !done() && time.Now().Before(end) && clock.Sleep(ctx, pollInterval) {
	}
}
