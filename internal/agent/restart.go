package agent

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/agent/vip"
	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/internal/system/health"
	"github.com/consul-vip/consul-vip/lease"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// The limits of the waits before a restart. The addresses are served meanwhile, and giving up would move them all.
const (
	restartStep = time.Second // for moves that are under way, and for the disk
	// restartStall limits the wait for Consul. A new process waits equally long for Consul after a crash, and so do the checks
	// for their saved results.
	restartStall = 3 * time.Second
	// restartPerAddress is added to both, because the keys are written and read as a whole.
	restartPerAddress = 10 * time.Millisecond
)

// errRestart is why a process stops that was told to restart, and cannot leave its addresses to the next one.
var errRestart = cause.Stop.Errorf("stopped for a restart")

// A Restart is what is known of the process that is about to replace this one.
//
// A restart is a handover if:
//
//   - the new configuration is invalid;
//   - the operator has changed node_name, prefix, service or session_ttl in a file, or check_ttl to or from 0;
//   - the Consul agent has got another node ID or address;
//   - systemd is older than 244.
//
// The addresses move as after a crash if:
//
//   - the operator has made such a change by an environment variable;
//   - the new process starts late, or Consul refuses its token;
//   - the agent crashes for the fifth time in a minute.
type Restart struct {
	Config   *config.Config // nil if it is not known
	Obstacle error          // why that process could adopt nothing; may be nil
}

// restartRound is one attempt to prepare a restart.
type restartRound struct{ vips, owned []*vip.VIP }

// outdated reports whether an ownership has begun or ended since. Its hooks may be pending, and the saved state may be wrong.
func (r *restartRound) outdated() bool { return !slices.Equal(owning(r.vips), r.owned) }

// beginRestart starts to prepare a restart. The result goes to restartReady.
//
// The process first hands over what the new configuration removes. It then lets its moves and hooks finish, and notes that
// in its member key. If it serves nothing, or can write neither to Consul nor to its file, it stops as usual.
func (a *agent) beginRestart(r Restart) {
	a.stopping.Set()
	if r.Config != nil {
		a.endUnadoptable(r.Config)
	}
	var staying []*vip.VIP
	var leaving []chan struct{}
	for _, s := range a.slots {
		if s.ending {
			s.next = nil
			leaving = append(leaving, s.ended)
		} else {
			staying = append(staying, s.vip)
			s.vip.Refresh() // so that the next process has all of dead_man
		}
	}
	a.restarting = &restartRound{staying, owning(staying)}
	a.save()
	a.background.run(func(ctx context.Context) {
		for _, ended := range leaving {
			<-ended
		}
		a.restartReady <- a.prepareRestart(ctx, staying, r.Obstacle)
	})
}

// endUnadoptable hands over the addresses that the configuration next removes or moves. The next process may no longer have
// their hooks.
func (a *agent) endUnadoptable(next *config.Config) {
	d, err := a.decide(next)
	if err != nil {
		return // the next process ends them
	}
	p := a.planWith(next, d)
	for _, addr := range p.removed {
		a.end(addr, errRemoved)
	}
	for _, c := range p.changed {
		addr := c.to.Addr()
		sameLink := c.to.Interface == "" || c.to.Interface == a.slots[addr].vip.Link().Name
		if reason := c.ends(sameLink); reason != nil {
			a.end(addr, reason)
		}
	}
}

func serving(vips []*vip.VIP) []*vip.VIP {
	return slices.DeleteFunc(slices.Clone(vips), func(v *vip.VIP) bool { return !v.Serving() })
}

func owning(vips []*vip.VIP) []*vip.VIP {
	return slices.DeleteFunc(slices.Clone(vips), func(v *vip.VIP) bool { return !v.Owning() })
}

// prepareRestart records the planned restart in Consul and in the saved state. It returns an error if this process has to
// stop as usual instead. Even then it saves the state, so that the next process has the results of the checks.
func (a *agent) prepareRestart(ctx context.Context, vips []*vip.VIP, obstacle error) error {
	extra := time.Duration(len(vips)) * restartPerAddress
	save := func(left []netip.Addr) error {
		ctx, cancel := context.WithTimeoutCause(ctx, restartStep+extra, errors.New("the disk is too slow"))
		defer cancel()
		return a.cache.announceRestart(ctx, left)
	}
	stop := func(reason error) error {
		_ = save(nil) // the next process then waits for its own results
		return reason
	}
	if obstacle != nil {
		return stop(obstacle)
	}

	// If moves or hooks take too long, the next process runs the acquired hooks again, as after a crash.
	finishing, cancel := context.WithTimeout(ctx, restartStep+extra+2*a.hooks.Longest())
	defer cancel()
	if a.member.Rest(finishing) == 0 && len(serving(vips)) == 0 {
		return stop(errors.New("this host has no address"))
	}
	finished := finishing.Err() == nil && a.hooks.AwaitIdle(finishing)

	patience := restartStall
	keeps := slices.ContainsFunc(serving(vips), func(v *vip.VIP) bool { return v.Config().OnOutage.Keeps() })
	if outage, _ := a.member.Outage(); outage && keeps && a.cache.saver != nil {
		patience = restartStep // the saved state will do
	}
	telling, cancel := context.WithTimeoutCause(ctx, max(patience-a.restartWaited, 0)+extra, errors.New("no answer from Consul"))
	defer cancel()
	asked := time.Now()
	unanswered := a.member.AnnounceRestart(telling, finished)
	a.restartWaited += time.Since(asked)
	switch {
	case unanswered == nil && slices.ContainsFunc(vips, (*vip.VIP).Keeping):
		return stop(errors.New("an address is served without its lock"))
	case unanswered != nil && !keeps, errors.Is(unanswered, lease.ErrIdentityChanged):
		return stop(unanswered)
	}

	var left []netip.Addr
	for _, v := range owning(vips) {
		if finished {
			left = append(left, v.Config().Addr())
		}
	}
	if err := save(left); err != nil && unanswered != nil {
		return fmt.Errorf("%w, and the state cannot be saved: %w", unanswered, err)
	}
	return nil
}

// finishRestart ends the process without releasing anything, unless prepareRestart has failed. Its goroutines are not
// joined: each would undo its part, and a crash at any moment is safe.
func (a *agent) finishRestart(failed error, exit func()) error {
	if failed != nil {
		return fmt.Errorf("%w: %w", errRestart, failed)
	}
	// If an address has arrived or left since the preparation, prepare again. That can also happen while endHistory waits
	// for Consul, so look a second time.
	if !a.restarting.outdated() {
		a.endHistory()
	}
	if a.restarting.outdated() {
		a.beginRestart(Restart{})
		return nil
	}
	a.log.Info("leaving the addresses to the next process")
	exit()
	return errRestart
}

// planned reports whether the previous process has left an address for a restart, with its hooks finished. The saved state
// says so, or else the member key. Any goroutine may call it.
func (a *agent) planned(addr netip.Addr) bool {
	if s := a.cache.previous(context.Background(), 0); len(s.Left) > 0 || !s.Restarted.IsZero() {
		return slices.Contains(s.Left, addr) // the session may also have a lock whose address was not bound yet
	}
	if keys, _ := a.member.State(); keys != nil {
		if r := keys.Locks[addr.String()].Record; r.State == kv.RecordHandover && r.Node == a.member.Node() {
			return false // the lock reached that process only as it ended
		}
	}
	inheritance, _ := a.member.Inheritance()
	return inheritance != nil && inheritance.Planned && inheritance.Locks[addr.String()]
}

// resultsLast is for how long after a planned restart the results of the previous process's checks count.
const resultsLast = 15 * time.Second

// previousResult returns the result that a check had when the previous process ended for a restart. It is not known if
// that was long ago, or if the check has changed. Any goroutine may call it.
//
// The results need a data_dir. After a crash, the checks start again.
func (a *agent) previousResult(ctx context.Context, c config.Check) health.State {
	s := a.cache.previous(ctx, restartStall)
	if time.Since(s.Restarted).Abs() > resultsLast || s.Definitions[c.Name] != health.Digest(c) {
		return health.State{}
	}
	return s.Checks[c.Name]
}
