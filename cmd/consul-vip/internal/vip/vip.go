// Package vip runs one floating address on this host, from standby to release.
//
// [VIP.Run] is a loop around lease's Hold, in one goroutine that the agent starts and joins. Each tenure is
// a straight line, so that the unbind always precedes the release of the lock:
//
//	standby -> acquired (takeover.go, prove.go, bind.go) -> active -> releasing -> standby
//
// With on_outage = "keep", a tenure that an outage ends passes the bound address to a keeper (keeper.go). That
// goroutine serves beside the next Hold, and Run joins it before the next tenure or its own end. It starts and
// joins two more: one probes for rivals (rivals.go), and one waits for ready (giveway.go).
//
// With reset_connections, each release starts a resetter (reset.go). Run joins it before the next bind or its own end.
//
// A tenure runs its takeover on a borrowed stack, and starts and joins these goroutines:
//
//   - One ends the takeover when the link goes down.
//   - During a proof, one listens for a late released frame, and one asks keepers to give way.
//   - The announcer stops before the unbind.
//   - With on_outage = "keep", one waits for ready.
//
// The agent's loop calls the other exported methods, which never wait for Run. Hooks are posted without
// blocking, after the kernel and the wire; only pre_release is awaited, by lease before a transfer.
package vip

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/time/rate"

	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/history"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/hostwatch"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/link"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/peer"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/status"
	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/latest"
	"github.com/consul-vip/consul-vip/internal/liveness"
	"github.com/consul-vip/consul-vip/internal/printable"
	"github.com/consul-vip/consul-vip/internal/stack"
	"github.com/consul-vip/consul-vip/lease"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

// state is the state of a VIP, as the log shows it.
type state string

const (
	stateStandby   state = "standby"   // another node holds the lock, or no node yet
	stateAcquired  state = "acquired"  // this node holds the lock, the address is not bound yet
	stateActive    state = "active"    // the address is bound and announced
	stateKeeping   state = "keeping"   // the address is bound without the lock, because Consul does not answer
	stateReleasing state = "releasing" // the address is unbound, the lock is not released yet
)

// currentState is a VIP's state, and the log field "state". hclog formats a field when it writes a line, so one
// logger serves the VIP's whole life. It is empty before the first transition, and safe for concurrent use.
type currentState struct{ value atomic.Value }

// set returns the state before.
func (c *currentState) set(s state) (before state) {
	before, _ = c.value.Swap(s).(state)
	return before
}

func (c *currentState) get() state {
	s, _ := c.value.Load().(state)
	return s
}

func (c *currentState) String() string { return string(c.get()) }

func (c *currentState) MarshalText() ([]byte, error) { return []byte(c.String()), nil }

// Env is what the VIPs of a process share.
type Env struct {
	MaxARPRate  int // 0 if frames need not wait
	Waits       *Waits
	Recorder    *history.Recorder // may be nil
	Connections Connections       // nil if this host cannot reset any

	kernel     Kernel
	locks      Locks
	hooks      Hooks
	owner      peer.Owner // the part that all locks share
	sessionTTL time.Duration
	log        hclog.Logger
	loops      *liveness.Loops // may be nil
	metrics    *status.Metrics
	history    *status.History
	bindSem    semaphore
	handovers  *handovers
	resetPace  *rate.Limiter // of the batches of resets under max_arp_rate
	keepable   *atomic.Int64 // addresses with on_outage = "keep": the process outlives an outage for them

	awaitingMiss *atomic.Int64 // takeovers from dead hosts
}

// NewEnv returns the environment for the VIPs of a process.
func NewEnv(k Kernel, l Locks, h Hooks, sessionTTL time.Duration, log hclog.Logger, loops *liveness.Loops, m *status.Metrics, transitions *status.History) Env {
	return Env{
		kernel: k, locks: l, hooks: h, owner: peer.ProcessOwner(), sessionTTL: sessionTTL,
		log: log, loops: loops, metrics: m, history: transitions,
		Waits: newWaits(), resetPace: rate.NewLimiter(1, 1),
		bindSem: make(semaphore, concurrentBinds), handovers: &handovers{}, keepable: new(atomic.Int64), awaitingMiss: new(atomic.Int64),
	}
}

// VIP is one floating address on this node.
type VIP struct {
	Env // log: each line has the address and the current state

	// Set by New, never changed.
	link    *link.Link
	mode    mode
	fitness *fitness

	// Written by the loop, read by any goroutine. Prefix and interface never change.
	settings atomic.Pointer[config.VIP]
	dead     atomic.Pointer[hostwatch.Dead] // nil if the owner's host answers or is not watched

	// Written by the goroutine of Run, read wherever a line is logged: atomic.
	state     currentState
	published published
	waiting   waiting

	lastFitnessHook config.HookEvent // the last event of its fitness; owned by the loop

	// Owned by the goroutine of Run.
	alive  *liveness.Loop // its watchdog
	keeper *keeper        // nil unless one was started and not joined yet
	// resetting is the latest resetter, or nil. A keeper sets it too, before it is joined.
	resetting *resetter

	// Set by the loop, received by the goroutine of Run.
	missing latest.Wake // the address may have been removed
	taken   latest.Wake // another program may have bound the address
	changed latest.Wake // the configuration, the link or the fitness has changed
	heard   latest.Wake // a host that counted as dead is heard again

	updating  sync.Mutex // guards all following fields; held during Set, so that the newest lock wins
	contender Contender
	failing   error // what does not work although the lock is held
	closed    bool
}

// New contends for the lock of an address until [VIP.Close]. bound is nil unless another program has bound the
// address, which makes this host ineligible.
func New(cfg config.VIP, l *link.Link, bound error, s Env) *VIP {
	v := &VIP{Env: s, link: l, missing: latest.NewWake(), taken: latest.NewWake(), heard: latest.NewWake(), changed: latest.NewWake()}
	v.mode, v.waiting.all = kernelMode{v}, s.Waits
	if cfg.Unbound {
		v.mode = hookMode{v}
	}
	v.fitness = &fitness{changed: v.Update, foreign: bound}
	if cfg.Checked() {
		v.fitness.unknown = ErrNotChecked
	}
	v.settings.Store(&cfg)
	v.setMayKeep(cfg.KeepOnOutage)
	v.log = s.log.With("vip", cfg.Addr().String(), "state", &v.state)
	if bound != nil {
		v.log.Error("another program of this host has bound the address", "error", bound)
	}
	v.contender = s.locks.Contend(v.lock())
	return v
}

// Close ends the contention. Call it after Run has returned.
func (v *VIP) Close() {
	v.setMayKeep(false)
	v.fitness.close()
	v.updating.Lock()
	defer v.updating.Unlock()
	v.closed = true
	v.contender.Close()
}

// Link returns the link that the address belongs on.
func (v *VIP) Link() *link.Link { return v.link }

// Config returns the current configuration.
func (v *VIP) Config() *config.VIP { return v.settings.Load() }

// Change replaces the configuration by one with the same prefix and interface, and sets the results of its checks.
// The lock gets both at once: with the new when_none_fit, a check that is no longer required could cost the
// address. Only the loop calls it.
func (v *VIP) Change(cfg config.VIP, unfit, unknown error) {
	before := v.Config()
	v.settings.Store(&cfg)
	v.setMayKeep(cfg.KeepOnOutage)
	v.Require(unfit, unknown)
	if cfg.Priority != before.Priority || cfg.PreemptDelay != before.PreemptDelay || cfg.WhenNoneFit != before.WhenNoneFit ||
		cfg.KeepOnOutage != before.KeepOnOutage || cfg.Takeover != before.Takeover || cfg.Group != before.Group {
		v.Update()
	}
}

// enter makes a transition and logs it with its reason.
func (v *VIP) enter(s state, reason string, args ...any) {
	from, now := v.state.set(s), time.Now()
	fields := []any{"from", string(from), "reason", reason}
	if last := v.published.last.Load(); last != nil {
		fields = append(fields, "lasted", printable.Duration(now.Sub(last.Time)))
	}
	t := status.Transition{Time: now, VIP: v.Config().Addr().String(), From: string(from), To: string(s), Reason: reason}
	v.published.last.Store(&t)
	v.history.Add(t)
	v.Waits.Invalidate()
	v.log.Info("state changed", append(fields, args...)...)
}

// Run runs the address until ctx ends, and then returns nil. An error ends the process.
func (v *VIP) Run(ctx context.Context) error {
	v.alive = v.loops.Add("vip " + v.Config().Addr().String())
	defer v.alive.End()
	defer v.finishResets(ctx)()
	return v.mode.run(ctx)
}

// contend holds the lock again and again, and calls serve for each tenure.
func (v *VIP) contend(ctx context.Context, serve func(context.Context, *tenure) outcome) error {
	defer func() { v.endKeeper(context.Cause(ctx)) }()
	stack.Borrow(func() { v.enter(stateStandby, "started") })
	for {
		var t *tenure
		var own outcome
		end := v.contender.Hold(ctx, func(ctx context.Context, held *lease.Held) lease.Left {
			t = v.newTenure(held)
			own = serve(ctx, t)
			return own.left()
		})
		switch end.Kind {
		case lease.Stopped:
			return nil
		case lease.SteppedDown: // Hold has tried to release the lock until it succeeded or the session ended
			end.Outage = t.Outage() || t.Remaining() <= 0
		}
		if err := v.exit(end, own); err != nil {
			return err
		}
		v.Update() // a silent link becomes a dead end sooner for a standby than for an owner
		if own.how != kept {
			v.enter(stateStandby, end.Reason.Error())
		}
	}
}

// serve runs one tenure. It returns after the unbind, and only then is the lock released. In a handover the lock
// is transferred first, and the released frame follows the unbind.
func (v *VIP) serve(ctx context.Context, t *tenure, handover link.Handover) outcome {
	defer v.published.serve(t)()
	defer v.waiting.begin("")
	var a *active
	var o outcome
	if stack.Borrow(func() { a, o = v.takeOver(ctx, t, handover) }); o.done() {
		return o
	}
	defer a.listener.Close()
	defer v.alive.Wait()
	o = a.run(ctx, handover)
	if v.beginKeeping(a, o, handover) {
		return outcome{how: kept, unclean: true}
	}
	return v.release(ctx, handover, a, o)
}

// takeOver makes the address active, unless the outcome says why not. The caller closes its listener.
func (v *VIP) takeOver(ctx context.Context, t *tenure, handover link.Handover) (a *active, o outcome) {
	f, b := v.resume(t)
	v.enter(stateAcquired, "lock acquired", t.fields()...)
	phases := newPhases(t)
	// The listener keeps every claim from here on; handleClaim ignores those from before the proof.
	listener := v.link.Wire.Listen(v.Config().Addr())
	if !t.resumed {
		if f, b, o = v.obtain(ctx, t, handover, phases); o.done() {
			listener.Close()
			return nil, o
		}
	}
	return v.activate(ctx, t, b, listener, f, phases), o
}

// obtain binds the address once no other kernel has it. If a dead host answers before the bind, it needs a proof.
func (v *VIP) obtain(ctx context.Context, t *tenure, handover link.Handover, phases *phases) (f freed, b binding, o outcome) {
	if t.handedOver() {
		// Confirm the lock while the owner still serves, so that the bind need not wait for Consul.
		// After an error ctx has ended.
		confirm := func() { _ = t.Confirm(ctx, t.Now()-longestGap/2) }
		defer v.handovers.from(t.previous.From).begin(ctx, handoverStall+v.listTime(), confirm)()
	}
	for {
		if f, o = v.awaitFree(ctx, t, handover); o.done() {
			return f, b, o
		}
		phases.proved()
		v.resetting.stop()
		if b, o = v.bind(ctx, t, handover); o.how != mayBeBack {
			phases.bound()
			return f, b, o
		}
	}
}

// exit returns the error that ends the process after a hold, or nil to return to standby. own is serve's outcome.
func (v *VIP) exit(end lease.End, own outcome) error {
	err := v.exitBecause(end, own)
	if err != nil {
		v.log.Error("exiting because of this address", "reason", err)
	}
	return err
}

func (v *VIP) exitBecause(end lease.End, own outcome) error {
	if end.Outage && (own.how == kept || v.keepable.Load() > 0) {
		return nil // an exit would take the kept addresses along, and no other host could serve them
	}
	switch end.Kind {
	case lease.SessionLost:
		return end.Reason
	case lease.LockLost:
		return v.exitOnLoss(end.Reason)
	case lease.SteppedDown:
		switch own.how {
		case addressLost:
			return v.exitOnLoss(own.err)
		case conflict, failed:
			return own.err
		}
	}
	return nil
}

// exitOnLoss returns reason unless on_loss keeps the process.
func (v *VIP) exitOnLoss(reason error) error {
	if v.Config().OnLoss == config.LossContend {
		return nil
	}
	return reason
}

// how says how a step in the life of a VIP ended.
type how int

const (
	running     how = iota // it has not ended
	holdEnded              // the hold has ended; lease.End says why
	linkDown               // the link is down
	unable                 // no frame can be sent although the link is up, or it takes no IPv6 address
	foreign                // another program of this host has bound the address
	conflict               // a stranger has the address, and on_conflict ends the process
	contested              // a stranger has the address, and the process continues
	addressLost            // another program keeps removing the address
	failed                 // the kernel or the wire refused something
	kept                   // the hold has ended, and a keeper serves the address
	unkept                 // the address cannot be served without Consul
	gaveWay                // another member has the lock, and waits for the released frame
	mayBeBack              // the victim answers again, or its latest miss is old
)

// outcome is how a step ended. The zero outcome means that it continues.
type outcome struct {
	how       how
	err       error                 // nil if the step continues or the hold has ended
	contested *leasestate.Contested // the stranger, for the lock's record
	unclean   bool                  // this host may still answer for the address

	successorSilent bool // the lock was transferred to a host that does not answer
}

// done reports whether the step has ended.
func (o outcome) done() bool { return o.how != running }

// left converts the outcome for package lease.
func (o outcome) left() lease.Left {
	return lease.Left{Reason: o.err, Unclean: o.unclean, Contested: o.contested, SuccessorSilent: o.successorSilent}
}
