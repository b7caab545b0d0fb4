package vip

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
	"github.com/consul-vip/consul-vip/internal/agent/reset"
	"github.com/consul-vip/consul-vip/internal/lib/clock"
	"github.com/consul-vip/consul-vip/lease/kv"
	"github.com/consul-vip/consul-vip/netif"
)

const (
	// A prompt is an ACK that makes the peer answer, so that the new owner resets the connection. promptAgain is when
	// it is repeated, for peers that lost the first or had not learned the new MAC yet. Linux answers one such ACK
	// in 500 ms (tcp_invalid_ratelimit).
	promptAgain = 600 * time.Millisecond
	// promptClientsAfter postpones listing this host's sockets, which would delay the first announcements.
	promptClientsAfter = 50 * time.Millisecond
	// successorTimeout is how long after the unbind a VIP that ends still waits for a new owner.
	successorTimeout = time.Second
	// resetTimeout is how long a reset may run once the agent stops. A handover may take as long, so this does not lengthen the slowest stop.
	resetTimeout = 2500 * time.Millisecond
	// ratePerNeighbor is the max_arp_rate that allows the reset of one neighbor a second. The kernels of both owners
	// ask for its MAC, up to three times, and only a fifth of the rate is left to them.
	ratePerNeighbor = 3 * 5
)

// Connections are the TCP connections of this host: *reset.Kernel.
type Connections interface {
	List(ctx context.Context, addr netip.Addr) ([]reset.Conn, error)
	Prompt(ctx context.Context, conns []reset.Conn) error
	Destroy(ctx context.Context, conns []reset.Conn) error
	PromptClients(ctx context.Context, addr netip.Addr) (conns int, err error)
}

// resets implements reset_connections for one address. It belongs to the goroutine that serves the address.
type resets struct {
	config      func() *config.VIP
	link        *link.Link
	log         hclog.Logger
	locks       Locks
	kernel      Kernel
	hooks       Hooks
	connections Connections // nil if this host cannot reset any
	maxARPRate  int
	pace        *rate.Limiter

	latest *resetter // may be nil
}

func (r *resets) enabled() bool { return r.config().ResetConnections && r.connections != nil }

// promptClients resets this host's own connections to the previous owner. Call it after a bind, in any goroutine. It
// sends no frame, so max_arp_rate does not limit it.
func (r *resets) promptClients(ctx context.Context) {
	// Three rounds: the first fails if a busy kernel does not route the IPv6 address locally yet. The second fails if the client has
	// just answered the previous owner's prompt, because Linux limits the rate of such answers.
	for _, delay := range []time.Duration{promptClientsAfter, promptAgain, promptAgain} {
		if !clock.Sleep(ctx, delay) {
			return
		}
		conns, err := r.connections.PromptClients(ctx, r.config().Addr())
		r.report(ctx, "prompting this host's clients", err)
		if conns == 0 {
			return
		}
	}
}

// prepare returns the resetter for a release, or nil. Call it before the unbind, so that it misses no announcement.
func (r *resets) prepare() *resetter {
	if !r.enabled() {
		return nil
	}
	return &resetter{parent: r, listener: r.link.Wire.Listen(r.config().Addr())}
}

// stop ends the latest resetter at once. Call it before a bind.
func (r *resets) stop() {
	if r.latest != nil {
		r.latest.cancel()
		r.latest.done.Wait()
	}
}

// drainAtEnd returns the function that lets the last reset finish when Run ends. ctx is that of Run.
func (r *resets) drainAtEnd(ctx context.Context) (finish func()) {
	stopped := make(chan time.Time, 1)
	unregister := context.AfterFunc(ctx, func() { stopped <- time.Now() })
	return func() {
		deadline := time.Now().Add(resetTimeout)
		if !unregister() {
			deadline = (<-stopped).Add(resetTimeout)
		}
		if last := r.latest; last != nil {
			deadline = deadline.Add(r.hooks.Timeout(config.HookPreRelease, r.config().Addr()))
			defer time.AfterFunc(time.Until(deadline), last.cancel).Stop()
			defer time.AfterFunc(time.Until(last.unbound.Add(successorTimeout)), last.stopWaiting).Stop()
			last.done.Wait()
		}
	}
}

// resetter ends the connections that a hold leaves behind, once another host
// has the address. Until then they stay, because the address may come back. A nil resetter does nothing.
type resetter struct {
	parent   *resets
	listener link.Listener
	heard    bool // the new owner's announcement; only the goroutine uses it

	// Set by start.
	unbound             time.Time
	cancel, stopWaiting context.CancelFunc
	done                sync.WaitGroup
}

// start starts the goroutine, unless this host may still have the address. Call it after the released frame, which
// must not wait for the list of connections.
func (r *resetter) start(stillHere bool) {
	if r == nil {
		return
	}
	if stillHere {
		r.listener.Close()
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	waiting, stopWaiting := context.WithCancel(ctx)
	r.unbound, r.cancel, r.stopWaiting = time.Now(), cancel, stopWaiting
	r.parent.latest = r
	r.done.Go(func() {
		defer r.listener.Close()
		r.run(ctx, waiting)
	})
}

// run lists the connections before it waits for a new owner. Their program may close them meanwhile, and with the address unbound
// the peer would never learn of that.
func (r *resetter) run(ctx, waiting context.Context) {
	conns, err := r.parent.connections.List(ctx, r.parent.config().Addr())
	r.parent.report(ctx, "listing them", err)
	if len(conns) == 0 || !r.awaitOwner(waiting) || r.addressIsBack(ctx) {
		return
	}
	r.parent.log.Info("resetting connections", "connections", len(conns))
	if r.parent.maxARPRate == 0 {
		r.reset(ctx, waiting, conns)
		return
	}
	here, _ := r.parent.link.State()
	subnets := append([]netip.Prefix{r.parent.config().Prefix}, here.Identity.Addrs...)
	early := r.resetPaced(ctx, waiting, byNeighbors(conns, subnets, max(r.parent.maxARPRate/ratePerNeighbor, 1)))
	if len(early) > 0 && (r.heard || r.awaitClaim(waiting)) {
		r.resetPaced(ctx, waiting, early)
	}
}

// resetPaced resets batches within max_arp_rate. It returns those that must be repeated because they preceded the new owner's
// announcement, which the cap may delay for seconds. Their peers still sent their answers to this host's MAC.
func (r *resetter) resetPaced(ctx, waiting context.Context, batches [][]reset.Conn) (early [][]reset.Conn) {
	for _, batch := range batches {
		if r.parent.pace.Wait(ctx) != nil || r.addressIsBack(ctx) {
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
// the peers behind a router, which share its MAC.
func byNeighbors(conns []reset.Conn, subnets []netip.Prefix, neighbors int) [][]reset.Conn {
	batches, batchOf := [][]reset.Conn{nil}, map[netip.Addr]int{}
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

// reset ends connections at both ends.
func (r *resetter) reset(ctx, waiting context.Context, conns []reset.Conn) {
	unreachable := r.parent.link.Unusable() != nil
	r.parent.report(ctx, "prompting the peers", r.parent.connections.Prompt(ctx, conns))
	if r.addressIsBack(ctx) {
		return
	}
	r.parent.report(ctx, "destroying the sockets", r.parent.connections.Destroy(ctx, conns))
	if unreachable && !r.awaitClaim(waiting) { // a claim shows that the link works again
		return
	}
	if clock.Sleep(ctx, promptAgain) && !r.addressIsBack(ctx) {
		r.parent.report(ctx, "prompting the peers", r.parent.connections.Prompt(ctx, conns))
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

// awaitOwner reports whether another host has the address before ctx ends. Consul tells a host that has missed the
// announcement.
func (r *resetter) awaitOwner(ctx context.Context) bool {
	for {
		keys, changed := r.parent.locks.State()
		if keys != nil && boundElsewhere(keys.Locks[r.parent.config().Addr().String()].Record, r.parent.locks.Node()) {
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
	return ctx.Err() != nil || errors.Is(r.parent.kernel.Foreign(r.parent.config().Addr()), netif.ErrForeign)
}

// report logs the failure of a step. The other steps still help.
func (r *resets) report(ctx context.Context, step string, err error) {
	if err != nil && ctx.Err() == nil {
		r.log.Warn("could not reset all connections", "step", step, "error", err)
	}
}
