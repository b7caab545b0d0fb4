package vip

import (
	"context"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/time/rate"

	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/failover"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/history"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/link"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/peer"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/status"
	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/latest"
	"github.com/consul-vip/consul-vip/internal/liveness"
	"github.com/consul-vip/consul-vip/internal/printable"
	"github.com/consul-vip/consul-vip/lease"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

// Locks are the locks of a cluster: *lease.Keeper, adapted by leaseKeeper.
type Locks interface {
	Contend(lock lease.Lock) Contender
	// State returns the latest keys, or nil before the first, and a channel that closes at the next change.
	State() (*leasestate.State, <-chan struct{})
	// Node is this instance's name, empty before it is known.
	Node() string
}

// Contender contends for one lock: *lease.Contender.
type Contender interface {
	Set(lock lease.Lock)
	Hold(ctx context.Context, fn func(context.Context, *lease.Held) lease.Left) lease.End
	Waiting() string
	Close()
}

// Kernel binds addresses to interfaces: *netif.Host. Foreign returns a *netif.ForeignError if another program has
// bound the address.
type Kernel interface {
	Bind(ifindex int, p netip.Prefix, lifetime time.Duration) (Address, error)
	Foreign(addr netip.Addr) error
	Own(mac net.HardwareAddr) (bool, error)
}

// Env is what the VIPs of a process share.
type Env struct {
	MaxARPRate  int // 0 if frames need not wait
	Waits       *Waits
	Recorder    *history.Recorder // may be nil
	Failover    *failover.Cluster // nil if on_outage = "failover" acts as "keep"
	Connections Connections       // nil if this host cannot reset any

	kernel      Kernel
	locks       Locks
	hooks       Hooks
	process     peer.Owner // the part that all locks share
	sessionTTL  time.Duration
	log         hclog.Logger
	loops       *liveness.Loops // may be nil
	metrics     *status.Metrics
	transitions *status.History
	bindSem     semaphore
	handovers   *handovers
	resetPace   *rate.Limiter // of the batches of resets under max_arp_rate
	keepable    *atomic.Int64 // addresses with on_outage = "keep": the process outlives an outage for them

	awaitingMiss *atomic.Int64 // takeovers from dead hosts
}

// NewEnv returns the environment for the VIPs of a process.
func NewEnv(k Kernel, l Locks, h Hooks, sessionTTL time.Duration, log hclog.Logger, loops *liveness.Loops, m *status.Metrics, transitions *status.History) Env {
	return Env{
		kernel: k, locks: l, hooks: h, process: peer.ProcessOwner(), sessionTTL: sessionTTL,
		log: log, loops: loops, metrics: m, transitions: transitions,
		Waits: newWaits(), resetPace: rate.NewLimiter(1, 1),
		bindSem: make(semaphore, concurrentBinds), handovers: &handovers{}, keepable: new(atomic.Int64), awaitingMiss: new(atomic.Int64),
	}
}

// core is what all parts of a VIP share.
type core struct {
	Env      // log: each line has the address and the current state
	link     *link.Link
	settings atomic.Pointer[config.VIP] // set by the loop; prefix and interface never change
	update   func()                     // [VIP.Update]
	waiting  waiting

	// Written by the goroutines of Run and of the keeper, read by any.
	state  currentState
	last   atomic.Pointer[status.Transition]
	held   atomic.Pointer[tenure]  // nil unless the lock is held
	bound  atomic.Pointer[binding] // the latest; nil until the address was bound
	kept   atomic.Pointer[keeper]  // nil unless the address is kept
	counts struct {
		transitions                       [status.Reasons]atomic.Uint64
		announcements, conflicts, rebinds atomic.Uint64
	}
}

// Config returns the current configuration.
func (c *core) Config() *config.VIP { return c.settings.Load() }

// enter makes a transition and logs it with its reason.
func (c *core) enter(s state, reason string, args ...any) {
	from, now := c.state.set(s), time.Now()
	fields := []any{"from", string(from), "reason", reason}
	if last := c.last.Load(); last != nil {
		fields = append(fields, "lasted", printable.Duration(now.Sub(last.Time)))
	}
	t := status.Transition{Time: now, VIP: c.Config().Addr().String(), From: string(from), To: string(s), Reason: reason}
	c.last.Store(&t)
	c.transitions.Add(t)
	c.Waits.Invalidate()
	c.log.Info("state changed", append(fields, args...)...)
}

// state is the state of a VIP, as the log shows it.
type state string

const (
	stateStandby    state = "standby"     // another node holds the lock, or no node yet
	stateAcquired   state = "acquired"    // this node holds the lock, the address is not bound yet
	stateActive     state = "active"      // the address is bound and announced
	stateKeeping    state = "keeping"     // the address is bound without the lock, because Consul does not answer
	stateStandingIn state = "standing_in" // the same, but this host has taken it over without the lock
	stateReleasing  state = "releasing"   // the address is unbound, the lock is not released yet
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

// news is what has happened to an address since its goroutine last looked. All kinds share one channel, because each
// channel of a select costs time at every refresh. A wake without a kind means that the configuration, the link or the
// fitness has changed.
type news struct {
	wake    latest.Wake
	pending atomic.Uint32
}

// The kinds of news.
const (
	mayBeRemoved uint32 = 1 << iota
	mayBeForeign        // another program may have bound the address
	hostHeard           // a host that counted as dead is heard again
)

func (n *news) set(kind uint32) {
	n.pending.Or(kind)
	n.wake.Set()
}

// take clears some kinds, and reports whether any of them was set.
func (n *news) take(kinds uint32) bool { return n.pending.And(^kinds)&kinds != 0 }
