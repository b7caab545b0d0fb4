package deploy

// purpose is why a rollout brings the clients to a version.
type purpose int

const (
	update       purpose = iota
	forcedUpdate         // with -force
	revert               // of this run's update
	takeBack             // the revert of an update that another run has not finished
)

func (p purpose) goesBack() bool { return p == revert || p == takeBack }

// standing is where a client is in a rollout.
type standing int

const (
	off      standing = iota // Nomad updates it when it is back
	absent                   // it has no agent
	skipped                  // it keeps an earlier version, because it is ineligible
	outdated                 // it waits for its turn
	updated
)

// standingOf returns the standing of a client for a version. replaced says that the client's allocation was created during this run.
// If such an allocation has failed, the client counts as updated, so that the failure is judged. If an older allocation has failed,
// the client counts as absent, so that Nomad is asked to place a new one.
func standingOf(c client, version uint64, replaced bool) standing {
	switch {
	case !c.connected:
		return off
	case c.wanted() && c.alloc.JobVersion == version && (!c.ended() || replaced):
		return updated
	case c.ended():
		return absent
	case !c.eligible:
		return skipped
	}
	return outdated
}

// situation is what a rollout knows of a client.
type situation struct {
	standing standing
	hadAgent bool // before the run
	excluded bool // the run was forced although the client may not run the new job
	replaced bool // its allocation is younger than the run
	judged   bool // that allocation has its verdict
	overdue  bool // Nomad has had its chance to give the client an allocation
}

// demand is what a rollout asks of a client. The zero demand is nothing.
type demand struct {
	turn  bool  // the rollout must go on until Nomad has updated the client
	fault error // the client has failed without a trial
	trial bool  // its agent must become ready, and be able to take what the client could take before the run

	hasty    bool // the trial ends early where waiting would harm visitors
	newHooks bool // the agent must also be able to run the hooks that are new
	// allFit requires the agent to be fit for each address for which it has an interface. The member key from before this run is no
	// baseline if another run's update may already have made the host unfit.
	allFit bool

	onFault consequence
}

// consequence is what a client's fault does to a rollout.
type consequence int

const (
	noted  consequence = iota // the end of the run names it
	warned                    // at once, and the rollout goes on
	halts
)

// demandOf decides what a rollout asks of a client.
func demandOf(p purpose, s situation) (d demand) {
	mustRun := s.hadAgent && (p.goesBack() || !s.excluded)
	switch s.standing {
	case off:
		if s.hadAgent && s.replaced && !s.judged { // the new job may have cut the host off, and would do so with the next one
			d.fault = errCutOff
		}
	case absent:
		if mustRun && s.overdue {
			d.fault = errUnplaced
		}
	case skipped:
		if mustRun && !p.goesBack() {
			d.fault = errIneligible
		}
	case outdated:
		d.turn = true
	case updated:
		d.trial = !s.judged && (!p.goesBack() || s.hadAgent && s.replaced)
		d.hasty = d.trial && !p.goesBack()
		d.newHooks = d.trial && !p.goesBack()
		d.allFit = d.trial && p == takeBack
	}
	switch {
	case !s.hadAgent || !d.trial && d.fault == nil:
	case p == update:
		d.onFault = halts
	case p == forcedUpdate:
		d.onFault = warned
	}
	return d
}
