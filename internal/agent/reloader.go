package agent

import (
	"context"
	"net/netip"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/peer"
	"github.com/consul-vip/consul-vip/internal/report/status"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// Reloader reloads a running agent for a caller that waits for the result, and tells what has become of the host. It is
// safe for concurrent use.
type Reloader struct {
	reporter *reporter
	programs *hookPrograms
	asked    chan askedReload // received by the loop
}

// Change is what a reload is about to do.
type Change struct {
	// Added and Removed include the addresses that services have from pools.
	Added, Removed []netip.Addr
	Restart        []string  // the changed keys that take effect only after a restart
	Keys           *kv.State // nil if they have never been read
}

// Review returns why a change must not be made, or nil. It runs in the agent's loop, so it must not block.
type Review func(Change) error

// askedReload is a reload whose result somebody waits for.
type askedReload struct {
	cfg     *config.Config
	failed  error  // why the files were not loaded; then there is no cfg
	review  Review // may be nil
	refused chan<- error
}

// Reload does what SIGHUP does with the result of load, unless review, which may be nil, objects. refused says why nothing has
// changed. err says that the agent has not got the request, because it or ctx has ended.
func (r *Reloader) Reload(ctx context.Context, load func() (*config.Config, error), review Review) (refused, err error) {
	result := make(chan error, 1)
	asked := askedReload{review: review, refused: result}
	asked.cfg, asked.failed = load()
	if ctx.Err() != nil { // a file has hung for so long that it may have been replaced since
		return nil, context.Cause(ctx)
	}
	select {
	case r.asked <- asked:
		return <-result, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	case <-r.reporter.ended:
		return nil, errLoopEnded
	}
}

// onReloadAsked is the loop's part of [Reloader.Reload].
func (a *agent) onReloadAsked(r askedReload) {
	if r.review != nil {
		// Apply the latest poll first. Otherwise the files would seem to remove an address whose service has just left.
		a.onPolled()
	}
	err := r.failed
	if err == nil {
		err = a.reload(r.cfg, r.review)
	}
	a.onReloaded(err)
	r.refused <- err
}

// Node returns the agent's name, which is empty until the local Consul agent has told it.
func (r *Reloader) Node() string { return r.reporter.member.Node() }

// Standing returns what the host can do now.
func (r *Reloader) Standing(ctx context.Context) (status.Standing, error) {
	r.programs.await(ctx)
	i, err := r.reporter.request(ctx)
	if err != nil {
		return status.Standing{}, err
	}
	member := r.reporter.member
	s := status.Standing{Member: member.Entry(), BrokenHooks: r.programs.reasons(), Ending: i.ending}
	for _, c := range i.Checks {
		if c.State() == status.FitnessUnknown {
			s.Undecided = append(s.Undecided, c.Name)
		}
	}
	if keys, _ := member.State(); keys != nil && status.ConsulOf(member.Contact()).Answers {
		s.Awaited = map[string]status.Awaited{}
		for _, v := range i.vips {
			name := v.Config().Addr().String()
			_, contends := s.Member.VIPs[name]
			if a, ok := awaited(keys, name, contends && keys.Ineligible(name, member.Node()) == nil); ok {
				s.Awaited[name] = a
			}
		}
	}
	return s, nil
}

// awaited reports whether a member is about to serve an address, and what is in its way. mayTake says that this host would
// take a free lock.
func awaited(keys *kv.State, name string, mayTake bool) (_ status.Awaited, ok bool) {
	record := keys.Locks[name].Record
	switch state, _ := keys.Owner(name); {
	case len(peer.OtherPrograms(keys, name)) > 0: // the members wait on purpose, as for keepalived on one of them
	case keys.FailingMeans(name).Kind == kv.Stranger:
		return status.Awaited{Stranger: keys.FailingMeans(name).MAC, Blocks: true}, true
	case state == kv.StatusFree && record.State == kv.RecordContested:
		return status.Awaited{Stranger: record.Contested.MAC}, true
	case state == kv.StatusFree:
		return status.Awaited{}, mayTake
	case state == kv.StatusHeld:
		return status.Awaited{}, keys.ServedBy(name) == "" || keys.Attaching(name)
	}
	return status.Awaited{}, false
}
