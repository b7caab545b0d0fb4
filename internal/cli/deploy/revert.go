package deploy

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/nomad/api"
)

const notReverted = "The job could not be reverted, so run the command again with the previous configuration"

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
		if current.index, err = u.revertTo(ctx, before, current.version); err != nil {
			return fmt.Errorf("%w\n%s: %w", why, notReverted, err)
		}
	}
	back := u.rolloutBack(revert, before, current.index)
	if err := back.run(ctx); err != nil {
		return fmt.Errorf("the job is reverted, because %w\nThe revert has not ended: %w", why, err)
	}
	if missing := back.failures(); missing != nil {
		return fmt.Errorf("the job is reverted, because %w\nBut not all hosts are back, so the cause may lie outside the job:\n%w", why, missing)
	}
	return fmt.Errorf("the job is reverted, because %w", withWayOut(why))
}

// takeBack reverts the update that another run has left unfinished. That update may have harmed one host already. Nomad might give
// the next update to a second host first, and two hosts may be all that an address has.
//
// A host that does not recover fails nothing, because the next update may be its repair.
func (u *Update) takeBack(ctx context.Context, before *survey) error {
	index, err := u.revertTo(ctx, before, *before.versions.current().Version)
	if err == nil {
		err = u.rolloutBack(takeBack, before, index).run(ctx)
	}
	if err != nil {
		return fmt.Errorf("the unfinished update could not be taken back: %w\nRun the command again", err)
	}
	return nil
}

// revertTo replaces the current version, which has a number, by a copy of the survey's fallback. It returns the index of that copy.
func (u *Update) revertTo(ctx context.Context, before *survey, current uint64) (uint64, error) {
	index, err := u.Nomad.revert(ctx, current, *before.fallback.Version)
	if err == nil && (passed(before.fallback) || before.works) {
		// If the mark is missing, the next run merely cannot tell that an agent which is not ready had worked with this version.
		_ = u.Nomad.markPassed(ctx, index)
	}
	return index, err
}

// rolloutBack returns the rollout of a revert that has just been registered.
func (u *Update) rolloutBack(p purpose, before *survey, index uint64) *rollout {
	r := u.newRollout(p, before, before.previous, index)
	r.evaluated = time.Now()
	if before.fallback != nil {
		r.rush = new(rush)
	}
	return r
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

// mostNudges is how often a revert asks Nomad in vain to go on. From 1.11.2 to 2.0.6, Nomad restores only one client once any
// deployment of the job has failed.
const mostNudges = 3

// rush decides when a revert restores the remaining clients together. One at a time is the rule. An agent without permission to ask
// Nomad why it is stopping hands its addresses over, so another agent must be running to take them. But Nomad chooses the order, and
// the only client that can serve an address may come last.
type rush struct {
	lost streak
}

// due takes one look. ownerLost says that an address has lost its fit owner, and nudges counts those that have had no effect.
func (r *rush) due(ownerLost bool, nudges int, now time.Time) bool {
	return r.lost.lasts(ownerLost, now, handoverTime) || nudges >= mostNudges
}
