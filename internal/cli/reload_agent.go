//go:build linux

package cli

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/agent"
	"github.com/consul-vip/consul-vip/internal/cli/verdict"
	"github.com/consul-vip/consul-vip/internal/lib/printable"
	"github.com/consul-vip/consul-vip/internal/operator"
	"github.com/consul-vip/consul-vip/internal/report/status"
)

// forgetTime is how long the agent tries to delete the locks of removed addresses. It ends before the command stops waiting, so
// that the command learns the cause.
const forgetTime = answerTime / 2

// baselineTime is how long the agent keeps the baseline of a reload that has not passed. Later, the host may be worse off for other
// reasons, as when its database has become a replica.
const baselineTime = time.Hour

const underNomad = `Nomad runs this agent, and its files come from the job. To change them, run "consul-vip deploy"`

// reloadService is the agent's end of the command reload. The agent reads and compares the files itself, because only it has its
// environment, its sandbox and its token.
type reloadService struct {
	*agent.Reloader
	load     func() (*config.Config, error)
	operator *operator.Operator
	baseline atomic.Pointer[status.Baseline] // nil unless a guarded reload has yet to be accepted
}

// Reload implements [status.Reloader].
func (s *reloadService) Reload(ctx context.Context, r status.ReloadRequest) (result status.ReloadResult, err error) {
	if r.Guarded && os.Getenv("NOMAD_ALLOC_ID") != "" {
		return status.ReloadResult{Refused: underNomad}, nil
	}
	var cfg *config.Config
	load := func() (_ *config.Config, err error) {
		cfg, err = s.load()
		return cfg, err
	}
	var review agent.Review
	var baseline status.Baseline
	var added []string
	if r.Guarded {
		if baseline, err = s.currentBaseline(ctx); err != nil {
			return result, err
		}
		review = func(c agent.Change) (objection error) {
			added = namesOf(c.Added)
			result, objection = reviewChange(cfg, c, r.Remove)
			return objection
		}
	}
	refused, err := s.Reloader.Reload(ctx, load, review)
	result.Refused = printable.Error(refused)
	if o, ok := errors.AsType[objection](refused); ok {
		result.Refused += ". " + o.WayOut
	}
	result.Outdated = errors.Is(refused, errInvalid) && replaced(os.Args[0])
	switch {
	case err != nil, refused != nil:
	case r.Guarded:
		baseline.Added = slices.Compact(slices.Sorted(slices.Values(slices.Concat(baseline.Added, added))))
		result.Baseline = baseline
		s.keep(baseline)
	default:
		s.baseline.Store(nil)
	}
	return result, err
}

// keep makes the guarded reloads of the next baselineTime use a baseline.
func (s *reloadService) keep(b status.Baseline) {
	s.baseline.Store(&b)
	time.AfterFunc(baselineTime, func() { s.baseline.CompareAndSwap(&b, nil) })
}

// currentBaseline returns the baseline of a reload that has not been accepted, or else what the host can do now.
func (s *reloadService) currentBaseline(ctx context.Context) (status.Baseline, error) {
	if kept := s.baseline.Load(); kept != nil {
		return *kept, nil
	}
	now, err := s.Standing(ctx)
	return status.Baseline{Standing: now}, err
}

// objection is a refusal as the agent logs and shows it: without the way out, which concerns only the command that has asked.
type objection verdict.Refusal

func (o objection) Error() string { return o.Fault }

// reviewChange describes a change to the configuration cfg, and returns an [objection] if it does not go with the addresses that
// -remove names.
func reviewChange(cfg *config.Config, c agent.Change, remove []string) (status.ReloadResult, error) {
	result := status.ReloadResult{Restart: c.Restart, Decides: *status.Left(verdict.CheckTime(cfg) + verdict.AttachTime(cfg))}
	var removed []verdict.Removal
	for _, addr := range c.Removed {
		r := verdict.Removal{Address: addr.String(), Allowed: slices.Contains(remove, addr.String())}
		if c.Keys != nil {
			r = verdict.NewRemoval(c.Keys, r.Address, r.Allowed)
		}
		removed = append(removed, r)
	}
	if len(c.Added)+len(removed) > 0 {
		result.Changes = verdict.Lines(namesOf(c.Added), removed)
	}
	if refusal, found := verdict.Unasked(removed); found {
		return result, objection(refusal)
	}
	for _, name := range remove {
		if addr, _ := netip.ParseAddr(name); cfg.HasVIP(addr) {
			return result, objection(verdict.StillConfigured(name))
		}
	}
	return result, nil
}

func namesOf(addrs []netip.Addr) (names []string) {
	for _, addr := range addrs {
		names = append(names, addr.String())
	}
	return names
}

// Accept implements [status.Reloader].
func (s *reloadService) Accept(ctx context.Context, removed []string) error {
	s.baseline.Store(nil)
	if len(removed) == 0 {
		return nil
	}
	ctx, cancel := withTimeout(ctx, forgetTime)
	defer cancel()
	return s.operator.Forget(ctx, s.Node(), removed)
}
