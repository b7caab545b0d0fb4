package reset

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/time/rate"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/agent/link"
	"github.com/consul-vip/consul-vip/internal/lib/clock"
	"github.com/consul-vip/consul-vip/lease/kv"
	"github.com/consul-vip/consul-vip/netif"
)

const (
	// A prompt is an ACK that makes the peer answer, so that the new owner resets the connection. promptAgain is the delay
	// of a second prompt, for peers that lost the first prompt or had not learned the new MAC yet. Linux answers only one
	// prompt in 500 ms (tcp_invalid_ratelimit).
	promptAgain = 600 * time.Millisecond
	// promptClientsAfter postpones listing this host's sockets, which would delay the first announcements.
	promptClientsAfter = 50 * time.Millisecond
	// successorTimeout is how long after the unbind a reset still waits for a new owner, if the agent stops or drops the address.
	successorTimeout = time.Second
	// resetTimeout is how long a reset may run once the agent stops. A handover may take as long, so a reset does not lengthen the
	// slowest stop.
	resetTimeout = 2500 * time.Millisecond
	// ratePerNeighbor is the max_arp_rate that allows the reset of one neighbor a second. The kernels of the old and the new
	// owner ask for the neighbor's MAC, up to three times, and only a fifth of the rate is left to the kernels.
	ratePerNeighbor = 3 * 5
)

// Connections are the TCP connections of this host. [Kernel] implements it.
type Connections interface {
	List(ctx context.Context, addr netip.Addr) ([]Conn, error)
	Prompt(ctx context.Context, conns []Conn) error
	Destroy(ctx context.Context, conns []Conn) error
	PromptClients(ctx context.Context, addr netip.Addr) (conns int, err error)
}

// Inputs connect a [Scheduler] with its address.
type Inputs struct {
	Config func() *config.VIP // returns the current configuration
	Link   *link.Link
	Log    hclog.Logger
	// Locks returns the latest keys from Consul with a channel that closes at their next change, and this agent's node name.
	Locks interface {
		State() (*kv.State, <-chan struct{})
		Node() string
	}
	// Kernel returns a *netif.ForeignError if another program of this host has bound the address.
	Kernel interface{ Foreign(addr netip.Addr) error }
	// Hooks returns how long the hooks of an event may run.
	Hooks interface {
		Timeout(kind config.HookEvent, addr netip.Addr) time.Duration
	}
	Connections Connections   // nil if this host cannot reset connections
	MaxARPRate  int           // max_arp_rate; 0 if it is not set
	Pace        *rate.Limiter // paces the batches of all addresses under max_arp_rate
}

// A Scheduler implements reset_connections for one address: it decides when the connections are reset. It belongs to the
// goroutine that serves the address.
type Scheduler struct {
	in     Inputs
	latest *resetter // nil before the first release
}

// NewScheduler returns the Scheduler of an address.
func NewScheduler(in Inputs) *Scheduler { return &Scheduler{in: in} }

// Enabled reports whether the address has reset_connections, and this host is able to reset connections.
func (s *Scheduler) Enabled() bool { return s.in.Config().ResetConnections && s.in.Connections != nil }

// PromptClients resets this host's own connections to the previous owner. Call it after a bind, in any goroutine. It
// sends no frame, so max_arp_rate does not limit it.
func (s *Scheduler) PromptClients(ctx context.Context) {
	// Three rounds: the first fails if a busy kernel does not route the IPv6 address locally yet. The second fails if the client has
	// just answered the previous owner's prompt, because Linux limits the rate of such answers.
	for _, delay := range []time.Duration{promptClientsAfter, promptAgain, promptAgain} {
		if !clock.Sleep(ctx, delay) {
			return
		}
		conns, err := s.in.Connections.PromptClients(ctx, s.in.Config().Addr())
		s.in.report(ctx, "prompting this host's clients", err)
		if conns == 0 {
			return
		}
	}
}

// Prepare begins to listen for the next owner of the address. Call it before the unbind, so that no announcement is missed.
//
// Call start after the released frame, which must not wait for the list of connections. It starts the goroutine that resets the
// connections, unless stillHere says that this host may still have the address. Stop and DrainAtEnd join the goroutine.
func (s *Scheduler) Prepare() (start func(stillHere bool)) {
	if !s.Enabled() {
		return func(bool) {}
	}
	r := &resetter{in: &s.in, listener: s.in.Link.Wire.Listen(s.in.Config().Addr())}
	return func(stillHere bool) {
		if stillHere {
			r.listener.Close()
			return
		}
		s.latest = r
		r.start()
	}
}

// Stop ends the reset that the latest release has started. Call it before a bind, because connections to a bound address are alive.
func (s *Scheduler) Stop() {
	if s.latest != nil {
		s.latest.cancel()
		s.latest.done.Wait()
	}
}

// DrainAtEnd returns a function that waits for the last reset, so that an agent that stops still resets its connections. ctx ends
// when the stop begins, and the time limit of the wait counts from that moment.
func (s *Scheduler) DrainAtEnd(ctx context.Context) (finish func()) {
	stopped := make(chan time.Time, 1)
	unregister := context.AfterFunc(ctx, func() { stopped <- time.Now() })
	return func() {
		deadline := time.Now().Add(resetTimeout)
		if !unregister() {
			deadline = (<-stopped).Add(resetTimeout)
		}
		if last := s.latest; last != nil {
			deadline = deadline.Add(s.in.Hooks.Timeout(config.HookPreRelease, s.in.Config().Addr()))
			defer time.AfterFunc(time.Until(deadline), last.cancel).Stop()
			defer time.AfterFunc(time.Until(last.unbound.Add(successorTimeout)), last.stopWaiting).Stop()
			last.done.Wait()
		}
	}
}

// resetter ends the connections that a hold leaves behind, once another host has the address. Until then the connections stay,
// because the address may come back.
type resetter struct {
	in       *Inputs
	listener link.Listener
	heard    bool // the new owner has announced the address; owned by the resetter's goroutine

	// Set by start.
	unbound             time.Time
	cancel, stopWaiting context.CancelFunc
	done                sync.WaitGroup
}

func (r *resetter) start() {
	ctx, cancel := context.WithCancel(context.Background())
	waiting, stopWaiting := context.WithCancel(ctx)
	r.unbound = time.Now()
	r.cancel = cancel
	r.stopWaiting = stopWaiting
	r.done.Go(func() {
		defer r.listener.Close()
		r.run(ctx, waiting)
	})
}

// run lists the connections before it waits for a new owner. A program may close its connection during the wait. With the address
// unbound the peer never learns of the close, so the peer needs a prompt all the same.
func (r *resetter) run(ctx, waiting context.Context) {
	conns, err := r.in.Connections.List(ctx, r.in.Config().Addr())
	r.in.report(ctx, "listing them", err)
	if len(conns) == 0 || !r.awaitOwner(waiting) || r.addressIsBack(ctx) {
		return
	}
	r.in.Log.Info("resetting connections", "connections", len(conns))
	if r.in.MaxARPRate == 0 {
		r.reset(ctx, waiting, conns)
		return
	}
	here, _ := r.in.Link.State()
	subnets := append([]netip.Prefix{r.in.Config().Prefix}, here.Identity.Addrs...)
	early := r.resetPaced(ctx, waiting, byNeighbors(conns, subnets, max(r.in.MaxARPRate/ratePerNeighbor, 1)))
	if len(early) > 0 && (r.heard || r.awaitClaim(waiting)) {
		r.resetPaced(ctx, waiting, early)
	}
}

// resetPaced resets batches within max_arp_rate. It returns the batches that were reset before the new owner's announcement, which
// the cap may delay for seconds. They must be repeated, because their peers still sent the answers to this host's MAC.
func (r *resetter) resetPaced(ctx, waiting context.Context, batches [][]Conn) (early [][]Conn) {
	for _, batch := range batches {
		if r.in.Pace.Wait(ctx) != nil || r.addressIsBack(ctx) {
			return nil
		}
		select {
		case <-r.listener.Claims():
			r.heard = true
		default:
		}
		if !r.heard {
			early = append(early, batch)
		}
		r.reset(ctx, waiting, batch)
	}
	return early
}

// byNeighbors divides connections into batches that each have at most neighbors peers in the subnets. The first batch also has
// the peers behind a router, which all share the router's MAC.
func byNeighbors(conns []Conn, subnets []netip.Prefix, neighbors int) [][]Conn {
	batches := [][]Conn{nil}
	batchOf := map[netip.Addr]int{}
	for _, c := range conns {
		peer := c.Peer.Addr()
		i, known := batchOf[peer]
		if !known && (peer.IsLinkLocalUnicast() || slices.ContainsFunc(subnets, func(p netip.Prefix) bool { return p.Contains(peer) })) {
			i = len(batchOf) / neighbors
			batchOf[peer] = i
		}
		if i == len(batches) {
			batches = append(batches, nil)
		}
		batches[i] = append(batches[i], c)
	}
	return batches
}

// reset ends connections at the peers and on this host. It prompts the peers twice.
func (r *resetter) reset(ctx, waiting context.Context, conns []Conn) {
	unreachable := r.in.Link.Unusable() != nil
	r.in.report(ctx, "prompting the peers", r.in.Connections.Prompt(ctx, conns))
	if r.addressIsBack(ctx) {
		return
	}
	r.in.report(ctx, "destroying the sockets", r.in.Connections.Destroy(ctx, conns))
	if unreachable && !r.awaitClaim(waiting) { // a claim shows that the link works again
		return
	}
	if clock.Sleep(ctx, promptAgain) && !r.addressIsBack(ctx) {
		r.in.report(ctx, "prompting the peers", r.in.Connections.Prompt(ctx, conns))
	}
}

// awaitClaim reports whether another host claims the address before ctx ends.
func (r *resetter) awaitClaim(ctx context.Context) bool {
	select {
	case <-r.listener.Claims():
		r.heard = true
		return true
	case <-ctx.Done():
		return false
	}
}

// awaitOwner reports whether another host has the address before ctx ends. If this host has missed the announcement, it learns of
// the new owner from the lock's record.
func (r *resetter) awaitOwner(ctx context.Context) bool {
	for {
		keys, changed := r.in.Locks.State()
		if keys != nil && boundElsewhere(keys.Locks[r.in.Config().Addr().String()].Record, r.in.Locks.Node()) {
			return true
		}
		select {
		case <-r.listener.Claims():
			r.heard = true
			return true
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// boundElsewhere reports whether a record says that another node has bound the address.
func boundElsewhere(record kv.Record, node string) bool {
	return record.State == kv.RecordHeld && record.Node != node && len(record.Before) == 0
}

// addressIsBack reports whether the reset must end, because this process or another program may have bound the address.
func (r *resetter) addressIsBack(ctx context.Context) bool {
	return ctx.Err() != nil || errors.Is(r.in.Kernel.Foreign(r.in.Config().Addr()), netif.ErrForeign)
}

// report logs the failure of one step of a reset. The reset goes on, because the other steps still end some connections.
func (in *Inputs) report(ctx context.Context, step string, err error) {
	if err != nil && ctx.Err() == nil {
		in.Log.Warn("could not reset all connections", "step", step, "error", err)
	}
}
