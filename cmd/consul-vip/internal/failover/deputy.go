package failover

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/link"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/peer"
	"github.com/consul-vip/consul-vip/internal/latest"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

// Address is a floating address on this host. Any goroutine may call its methods.
type Address interface {
	Standing() Standing
	// Confirm reports whether this host holds the lock, and Consul confirms that before ctx ends.
	Confirm(ctx context.Context) bool
	// Reserve keeps a tenure from binding the address until release is called. It fails if one is about to.
	Reserve() (release func(), ok bool)
	// StandIn binds the reserved address without the lock. It unbinds it again unless valid holds before and after.
	StandIn(l Loss, valid func() bool) bool
	// GiveWay has the address unbound. A planned move runs the pre_release hooks first.
	GiveWay(ctx context.Context, reason error, planned bool)
	Announce()
	// ServedBy tells the lock's holder which member should get it, or with an empty string that none should.
	ServedBy(node string)
}

// Standing is what this host does with an address, and could do.
type Standing struct {
	Mode    bool      // on_outage is "failover"
	Since   time.Time // when it bound the address; zero unless it serves
	Keeping bool      // it serves without the lock
	Able    bool      // it could bind the address
	Fit     bool
	DeadMan time.Duration

	Dead      string    // the node whose host the host check has found dead
	DeadSince time.Time // when that host was heard last
}

func (s Standing) serves() bool { return !s.Since.IsZero() }

// Loss says how an address has lost its server.
type Loss struct {
	From  string // the member that served it; empty if unknown
	Cause Cause
	Since time.Time
}

// Cause is why an address has no server.
type Cause string

// The causes.
const (
	HostDead   Cause = "its host does not answer"
	Stopped    Cause = "it has stopped serving"
	Unanswered Cause = "the address does not answer"
)

const (
	// maxAge is how old a signal may be. A paused process finds older ones in its socket.
	maxAge = time.Second
	// idle is the wait of a deputy that only listens. Nothing depends on the step after it.
	idle = time.Hour
)

// A Deputy acts for one address while Consul cannot.
type Deputy struct {
	// Set by NewDeputy, never changed.
	*Cluster
	address Address
	addr    netip.Addr
	name    string
	link    *link.Link
	log     hclog.Logger
	wake    latest.Wake

	server  atomic.Pointer[station] // another host that serves the address; set by Run; nil: none is known
	watched atomic.Pointer[string]  // see Watched; set by Run

	// Owned by the goroutine of Run.
	signals    link.SignalListener
	claims     link.Listener
	alone      bool   // Consul did not answer at the last step
	generation uint32 // the highest that was heard or used
	standby    standby
	service    service
}

// NewDeputy returns the deputy of an address on a link. It starts nothing.
func NewDeputy(c *Cluster, a Address, addr netip.Addr, l *link.Link, log hclog.Logger) *Deputy {
	return &Deputy{Cluster: c, address: a, addr: addr, name: addr.String(), link: l, log: log, wake: latest.NewWake()}
}

// On reports whether the mode is in effect, which needs all members.
func (d *Deputy) On() bool {
	keys, _ := d.locks.State()
	return keys != nil && d.address.Standing().Mode && keys.NoFailover(d.name) == nil
}

// Wake reports that the [Standing] has changed. It never blocks.
func (d *Deputy) Wake() { d.wake.Set() }

// Watched returns the member whose host must be checked instead of the lock's owner, or an empty string.
func (d *Deputy) Watched() string {
	if node := d.watched.Load(); node != nil {
		return *node
	}
	return ""
}

// ServedElsewhere reports whether another host is known to serve the address, which the keys cannot show.
func (d *Deputy) ServedElsewhere() bool {
	s := d.server.Load()
	return s != nil && time.Since(s.at) < 2*d.period()
}

// standIn returns the member that has lately said that it serves without Consul, and has not stopped since.
func (d *Deputy) standIn() (server station, ok bool) {
	if s := d.server.Load(); s != nil && s.kind == serving && d.ServedElsewhere() {
		return *s, true
	}
	return station{}, false
}

// Settles reports whether the deputy deals with a claim, which is then no conflict.
func (d *Deputy) Settles(mac net.HardwareAddr) bool {
	s := d.server.Load()
	return d.On() && (d.identify(mac).node != "" || (s != nil && s.kind == serving && slices.Equal(s.mac, mac)))
}

// Stopped tells the other members that this host has unbound the address, so that they need not find out.
func (d *Deputy) Stopped() {
	const copies = 2 // one may get lost
	ctx, cancel := context.WithTimeout(context.Background(), leaderTimeout)
	defer cancel()
	for range copies {
		_ = d.send(ctx, signal{kind: stopped})
	}
}

// Run acts for the address until ctx ends.
func (d *Deputy) Run(ctx context.Context) {
	defer d.join(d)()
	d.signals, d.claims = d.link.Wire.Signals(d.addr), d.link.Wire.Listen(d.addr)
	defer d.signals.Close()
	defer d.claims.Close()
	next := time.NewTimer(idle)
	defer next.Stop()
	for ctx.Err() == nil {
		failing, changed := d.locks.Outage()
		next.Reset(d.step(ctx, failing))
		select {
		case h := <-d.signals.C():
			d.onSignal(ctx, h)
		case c := <-d.claims.Claims():
			d.onClaim(c)
		case <-changed:
		case <-d.wake:
		case <-next.C:
		case <-ctx.Done():
		}
	}
}

// step does what is due, and returns the time until the next step.
func (d *Deputy) step(ctx context.Context, failing bool) time.Duration {
	s := d.address.Standing()
	if s.Since != d.service.since {
		d.service = service{since: s.Since, generation: d.generation}
	}
	switch {
	case !d.On():
		d.alone, d.standby = false, standby{quiet: d.standby.quiet}
		d.watch("")
	case s.serves():
		d.standby = standby{quiet: d.standby.quiet, gone: d.standby.gone, vetoed: d.standby.vetoed}
		d.watch("")
		return d.serve(ctx, s, failing)
	default:
		return d.standBy(ctx, s, failing)
	}
	return idle
}

// lacksConsul reports whether this host is without Consul. It asks only if there is a reason to doubt.
func (d *Deputy) lacksConsul(ctx context.Context, doubt bool) bool {
	d.alone = (d.alone || doubt) && d.withoutConsul(ctx)
	return d.alone
}

// onSignal handles a signal in whichever role this host has.
func (d *Deputy) onSignal(ctx context.Context, h announcer.ReceivedSignal) {
	from := d.heard(h)
	if time.Since(from.at) > maxAge || !d.On() {
		return
	}
	keys, _ := d.locks.State()
	delete(d.standby.gone, from.node)
	switch {
	case from.kind == bid && vetoes(keys, d.name, from):
		_ = d.send(ctx, signal{kind: veto, value: tail(from.mac)})
	case from.kind == serving:
		d.generation = max(d.generation, from.value)
		d.server.Store(&from)
	}
	if s := d.address.Standing(); s.serves() {
		d.serverHears(ctx, s, from)
	} else {
		d.standbyHears(ctx, s, from)
	}
}

// onClaim notes that another host has the address.
func (d *Deputy) onClaim(c announcer.Claim) {
	from := d.identify(c.MAC)
	from.at = c.Received
	if s := d.address.Standing(); s.serves() {
		if d.Settles(c.MAC) {
			d.service.claimed(from, s.Since)
		}
		return
	}
	if s := d.server.Load(); s != nil && slices.Equal(s.mac, c.MAC) && c.Received.Sub(s.at) < d.period() {
		from.signal = s.signal
	}
	if c.Received.After(d.standby.loss.Since) {
		d.server.Store(&from)
		d.standby.served(from)
	}
}

func (d *Deputy) heard(h announcer.ReceivedSignal) station {
	from := d.identify(h.MAC)
	from.signal, from.at = decode(h.Signal), h.Received
	return from
}

func (d *Deputy) identify(mac net.HardwareAddr) station {
	keys, _ := d.locks.State()
	return station{mac: mac, node: peer.MemberWith(keys, mac)}
}

// self is this host as the others hear it with a signal.
func (d *Deputy) self(s signal) station {
	here, _ := d.link.State()
	return station{signal: s, mac: here.MAC}
}

// send sends a signal. The wire logs a frame that it cannot send.
func (d *Deputy) send(ctx context.Context, s signal) error {
	return d.link.Wire.SendSignal(ctx, d.addr, s.encode())
}

func (d *Deputy) watch(node string) {
	if d.Watched() != node {
		d.watched.Store(&node)
		d.rewatch()
	}
}

// inGroup returns whether this host is fit for the address and can serve all of its group, and where the group is.
func (d *Deputy) inGroup(keys *leasestate.State, s Standing) (fit bool, p place, node string) {
	group := d.groupOf(keys, d.name)
	fit = s.Fit && !slices.ContainsFunc(group, func(o *Deputy) bool { return o != d && !o.address.Standing().Able })
	if len(group) == 0 || group[0] == d {
		return fit, undecided, ""
	}
	switch first := group[0].server.Load(); {
	case group[0].address.Standing().serves():
		return fit, here, ""
	case first != nil && group[0].ServedElsewhere() && first.node != "" && !first.unfit:
		return fit, elsewhere, first.node
	}
	return fit, undecided, ""
}
