package fitness

import (
	"cmp"
	"errors"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/peer"
	"github.com/consul-vip/consul-vip/lease/kv"
	"github.com/consul-vip/consul-vip/netif"
)

// Standing says how well this host could serve an address at one moment. Each error is nil if there is no such reason.
type Standing struct {
	// Unable is why the host could not serve the address. It names a check without a result only if nothing else is wrong.
	Unable error
	// Unfit is why fit hosts should serve the address rather than this host. UnfitIneligible says that this reason rules the host
	// out even when no other host is fit.
	Unfit           error
	UnfitIneligible bool
	// CannotKeep is why the host must not serve the address without Consul.
	CannotKeep error

	// Warning is why the host ranks behind the other fit hosts: a check has a warning, or the hook cannot attach the address.
	Warning error
	// Busy says that the warning is due to the address's own load, so a move would not help.
	Busy bool
	// HookError is why the latest run of the hook that attaches the address has failed in this hold.
	HookError error

	Unchecked   bool // a required check has no result yet
	Flapping    bool // see [Checks]
	NeedsConsul bool // see [Checks]
}

// Ineligible returns why this host must not get the lock, or nil. Either the host is unable to serve, or a check fails and
// when_none_fit is "release".
func (s Standing) Ineligible() error { return cmp.Or(s.Unable, s.excluded()) }

// excluded returns Unfit if that rules the host out.
func (s Standing) excluded() error {
	if s.UnfitIneligible {
		return s.Unfit
	}
	return nil
}

// Standing returns how well this host could serve the address now. All its fields come from the same results of the checks.
func (t *Tracker) Standing() Standing {
	unusable := t.in.Link.Unusable()
	unattached, hookError := t.in.AttachWarnings.of(&t.claim)
	t.mu.Lock()
	defer t.mu.Unlock()
	s := Standing{
		Unable:          withMeaning(cmp.Or(unusable, t.foreign, t.backOffReason, t.checks.Unknown)),
		Unfit:           t.checks.Unfit,
		UnfitIneligible: t.in.Config().WhenNoneFit == config.NoneFitRelease,
		Warning:         cmp.Or(t.checks.Warning, unattached),
		Busy:            t.load.busy() && unattached == nil, // clients cannot reach a busy service if its address is not attached
		HookError:       hookError,
		Unchecked:       t.checks.Unknown != nil,
		Flapping:        t.checks.Flapping,
		NeedsConsul:     t.checks.NeedsConsul,
	}
	if deadEnd := t.in.Link.Unfit(t.in.HoldsLock()); s.Unfit == nil && deadEnd != nil {
		s.Unfit = deadEnd
		s.UnfitIneligible = false
	}
	s.CannotKeep = cmp.Or(unusable, s.excluded(), t.in.Link.DeadEnd())
	return s
}

// withMeaning marks the errors that say that another program has bound the address, or that the interface is missing, so that the
// other members can recognize these cases in this host's member key. It returns any other error, and nil, unchanged.
func withMeaning(err error) error {
	if bound, ok := errors.AsType[*netif.ForeignError](err); ok {
		return peer.OtherProgramError(bound.Interface)
	}
	if errors.Is(err, netif.ErrNoInterface) {
		return kv.Meaning{Kind: kv.NoInterface}.Wrap(err)
	}
	return err
}
