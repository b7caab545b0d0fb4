// Package hook runs the programs that operators have configured for events of their
// addresses.
//
// # Order
//
// The hooks of one address run one after the other, in the order of the events, and for
// one event in the order of the configuration. Those of several addresses run at the same
// time, [atOnce] programs at most.
//
// While a hook of an address runs, its later events wait in a queue that cannot grow: of
// events of the same kind only the latest is kept, with the number of those that it has
// replaced. There are three kinds: what becomes of the address here, that it is about to
// leave, and whether this host is fit for it.
//
// A group has a queue of its own. Its events follow from those of its addresses: it is acquired when
// the last one has arrived, and gone when the last one has left.
//
// # Goroutines
//
// [Runner.Run] has one goroutine for each address or group that has something to run, and joins
// them. [Runner.Post] and [Runner.Set] never block.
package hook

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/command"
	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/latest"
)

// atOnce is how many programs run at the same time: a host may get a thousand addresses
// in one second.
const atOnce = 16

// Event is something that has happened to an address, or is about to.
type Event struct {
	Kind    config.HookEvent
	Address netip.Addr
	// Interface has the address; empty: none.
	Interface string
	// Node is this instance's name; empty: not known yet.
	Node string
	// Reason tells people why.
	Reason string
	// PreviousNode had the address before this one; empty: none, or unknown.
	PreviousNode string

	// Insist: a hook that fails is run again, after longer and longer times, until it
	// succeeds, the address is about to leave, or another event of the same sort comes. Then one
	// that still runs is killed: it must not take an address from the next owner.
	Insist bool
	// Still: the address was acquired before and has stayed. If it has left meanwhile, nothing is run.
	Still bool
	// Report, if not nil, is called with the result after each run of all hooks of the
	// event: nil, or why one of them failed.
	Report func(error)
}

// sort is one of the three kinds of events of which only the latest is kept.
type sort int

const (
	tenure sort = iota
	leaving
	fitness
)

func (e Event) sort() sort {
	switch e.Kind {
	case config.HookPreRelease:
		return leaving
	case config.HookFit, config.HookUnfit:
		return fitness
	}
	return tenure
}

// Program runs a program: [command.Run].
type Program func(ctx context.Context, args, env []string) command.Result

// Runner runs hooks. Create it with New. Its methods are safe for concurrent use.
type Runner struct {
	log     hclog.Logger
	program Program
	turns   chan struct{} // has one element for each program that runs
	posted  latest.Wake

	mu     sync.Mutex // guards all following fields
	hooks  []config.Hook
	vips   map[netip.Addr]bool          // that are configured
	former map[netip.Addr][]config.Hook // of addresses that were, at least until their last events
	served map[netip.Addr]bool          // whose last event of its tenure was that it was acquired
	groups map[netip.Addr]*group        // of the addresses that are in one
	queues map[subject]*queue
	runs   map[string]Runs // of each hook that has run
}

// New returns a Runner without hooks, which does nothing before Run.
func New(log hclog.Logger, program Program) *Runner {
	return &Runner{
		log: log, program: program, turns: make(chan struct{}, atOnce), posted: latest.NewWake(),
		former: map[netip.Addr][]config.Hook{}, served: map[netip.Addr]bool{}, queues: map[subject]*queue{}, runs: map[string]Runs{},
	}
}

// Set replaces the hooks and the addresses that are configured. It counts for programs that have
// not been started. An address that is not configured any more keeps its hooks for its last events:
// they end what its first ones have begun.
func (r *Runner) Set(hooks []config.Hook, vips []config.VIP) {
	r.mu.Lock()
	defer r.mu.Unlock()
	before := r.vips
	maps.DeleteFunc(r.former, func(addr netip.Addr, _ []config.Hook) bool {
		return !r.served[addr] && r.queues[subject{addr: addr}] == nil
	})
	r.vips = map[netip.Addr]bool{}
	for _, v := range vips {
		r.vips[v.Addr()] = true
		delete(r.former, v.Addr())
	}
	for addr := range before {
		if !r.vips[addr] {
			r.former[addr] = r.hooks
		}
	}
	r.hooks = hooks
	r.setGroups(vips)
}

// concerned returns the hooks for a job.
func (r *Runner) concerned(j *job) []config.Hook {
	r.mu.Lock()
	defer r.mu.Unlock()
	if j.group != nil {
		return j.group.concerned(j.Kind)
	}
	return r.concernedLocked(j.Kind, j.Address)
}

// concernedLocked returns the hooks for an event of an address. The caller holds mu.
func (r *Runner) concernedLocked(kind config.HookEvent, addr netip.Addr) []config.Hook {
	return slices.DeleteFunc(slices.Clone(r.of(addr)), func(h config.Hook) bool { return !h.Concerns(kind, addr) })
}

// of returns the hooks of an address, and of others. The caller holds mu.
func (r *Runner) of(addr netip.Addr) []config.Hook {
	if former, ok := r.former[addr]; ok {
		return former
	}
	return r.hooks
}

// Timeout is how long all hooks for an event may take together. Before a release, an address of a group
// also waits for those of the group and of its other addresses.
func (r *Runner) Timeout(kind config.HookEvent, addr netip.Addr) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if g := r.groups[addr]; g != nil && kind == config.HookPreRelease {
		return g.prepare
	}
	return timeoutOf(r.concernedLocked(kind, addr))
}

func timeoutOf(hooks []config.Hook) (all time.Duration) {
	for _, h := range hooks {
		all += h.Timeout
	}
	return all
}

// Post runs the hooks for an event as soon as those of the address's events before it have
// ended.
func (r *Runner) Post(e Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.note(e) {
		return
	}
	r.enqueue(&job{Event: e})
	if g := r.groups[e.Address]; g != nil && e.sort() != leaving {
		g.on(e)
	}
}

// Await runs the hooks for an event and returns when they have ended, or with ctx. Then
// they are killed, or not started.
func (r *Runner) Await(ctx context.Context, e Event) {
	for _, ended := range r.begin(ctx, e) {
		select {
		case <-ended:
		case <-ctx.Done():
		}
	}
}

// begin starts the hooks that Await waits for, and returns their ends.
func (r *Runner) begin(ctx context.Context, e Event) []<-chan struct{} {
	r.mu.Lock()
	j, g, counts := &job{Event: e, ctx: ctx}, r.groups[e.Address], r.note(e)
	if counts && g != nil && e.sort() == leaving {
		d := g.join(j)
		r.mu.Unlock()
		return g.await(ctx, d, j)
	}
	defer r.mu.Unlock()
	if !counts {
		return nil
	}
	return []<-chan struct{}{r.enqueueAwaited(j)}
}

// note reports whether an event counts. An address that is not served here any more is not about to leave,
// nor does it stay: who gives it away may not know yet that it was lost. The caller holds mu.
func (r *Runner) note(e Event) bool {
	switch {
	case (e.Still || e.sort() == leaving) && !r.served[e.Address]:
		return false
	case e.sort() == tenure:
		r.setServed(e.Address, e.Kind == config.HookAcquired)
	}
	return true
}

// setServed notes whether this host serves an address, and counts it for its group. The caller holds mu.
func (r *Runner) setServed(addr netip.Addr, served bool) {
	if r.served[addr] == served {
		return
	}
	change := 1
	if served {
		r.served[addr] = true
	} else {
		delete(r.served, addr)
		change = -1
	}
	if g := r.groups[addr]; g != nil {
		g.serving += change
	}
}

// enqueue reports whether there is something to run. The caller holds mu.
func (r *Runner) enqueue(j *job) bool {
	q := r.queues[j.subject()]
	if q == nil && len(r.of(j.Address)) == 0 && (j.group == nil || len(j.group.hooks) == 0) {
		return false
	}
	if q == nil {
		q = &queue{subject: j.subject(), posted: latest.NewWake()}
		r.queues[q.subject] = q
	}
	q.add(j)
	if q.superseded != nil && j.sort() == tenure {
		q.superseded(errSuperseded)
	}
	q.posted.Set()
	r.posted.Set()
	return true
}

// enqueueAwaited is enqueue, and returns a channel that closes when the hooks have ended.
func (r *Runner) enqueueAwaited(j *job) <-chan struct{} {
	ended, report := make(chan struct{}), j.Report
	j.Report = func(err error) {
		if report != nil {
			report(err)
		}
		close(ended)
	}
	if !r.enqueue(j) {
		close(ended)
	}
	return ended
}

// Run runs hooks until ctx ends and all that was posted before that has been done, or has
// failed once. For that it takes twice the longest timeout of a hook at most. It returns nil.
func (r *Runner) Run(ctx context.Context) error {
	// Programs outlive ctx.
	programs, kill := context.WithCancelCause(context.WithoutCancel(ctx))
	defer kill(nil)
	var workers sync.WaitGroup
	for running := true; running; {
		select {
		case <-r.posted:
		case <-ctx.Done():
			running = false
		}
		for _, q := range r.waiting() {
			workers.Go(func() { r.work(ctx, programs, q) })
		}
	}
	end := time.AfterFunc(2*r.Longest(), func() { kill(errEnd) })
	defer end.Stop()
	workers.Wait()
	return nil
}

// Longest is the longest timeout of a hook.
func (r *Runner) Longest() (longest time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, hooks := range append(slices.Collect(maps.Values(r.former)), r.hooks) {
		for _, h := range hooks {
			longest = max(longest, h.Timeout)
		}
	}
	return longest
}

// waiting returns the queues that have jobs and no worker, and gives each to one.
func (r *Runner) waiting() (queues []*queue) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, q := range r.queues {
		if !q.working && len(q.jobs) > 0 {
			q.working = true
			queues = append(queues, q)
		}
	}
	return queues
}

// insisting notes how to kill what a queue insists on; nil: nothing.
func (r *Runner) insisting(q *queue, kill context.CancelCauseFunc) {
	r.mu.Lock()
	defer r.mu.Unlock()
	q.superseded = kill
	if kill != nil && slices.ContainsFunc(q.jobs, func(j *job) bool { return j.sort() == tenure }) {
		kill(errSuperseded)
	}
}

// next takes the next job of a queue. Without one the worker has ended, unless it stays.
func (r *Runner) next(q *queue, stay bool) *job {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(q.jobs) == 0 {
		if !stay {
			delete(r.queues, q.subject)
		}
		return nil
	}
	j := q.jobs[0]
	q.jobs = q.jobs[1:]
	return j
}

// Runs counts how often a hook has succeeded and failed.
type Runs struct{ Succeeded, Failed uint64 }

// Runs returns the runs of each hook, by name.
func (r *Runner) Runs() map[string]Runs {
	r.mu.Lock()
	defer r.mu.Unlock()
	runs := map[string]Runs{}
	for _, h := range r.hooks {
		runs[h.Name] = r.runs[h.Name]
	}
	return runs
}

// count counts a run of a hook and returns all of them.
func (r *Runner) count(name string, err error) Runs {
	r.mu.Lock()
	defer r.mu.Unlock()
	runs := r.runs[name]
	if err != nil {
		runs.Failed++
	} else {
		runs.Succeeded++
	}
	r.runs[name] = runs
	return runs
}
