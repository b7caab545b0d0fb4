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
	"github.com/consul-vip/consul-vip/internal/agent/link"
	"github.com/consul-vip/consul-vip/internal/latest"
	"github.com/consul-vip/consul-vip/internal/report/peer"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

// Address is a floating address on this host. Any goroutine may call its methods.
type Address interface {
	Standing() Standing
	// Confirm reports whether this host holds the lock, and Consul confirms that before ctx ends.
	Confirm(ctx context.Context) bool
	// Reserve keeps a tenure from binding the address until release is called. It fails if one is about to.
	Reserve() (release func(), ok bool)
	// StandIn binds the reserved address without the lock. valid must be true before and after, or it unbinds again.
	StandIn(l Loss, valid func() bool) bool
	// GiveWay makes this host unbind the address. A planned move runs the pre_release hooks first.
	GiveWay(ctx context.Context, reason error, planned bool)
	Announce()
	// Stayed runs the acquired hooks again, because those of a member that served the address too may have run later.
	Stayed(rival string)
	// ServedBy tells the lock's holder which member should get it, or with an empty string that none should.
	ServedBy(node string)
}

// Standing is what this host does with an address, and could do.
type Standing struct {
	Mode    bool      // on_outage is "failover"
	Since   time.Time // when it bound the address; zero unless it serves
	Keeping bool      // it serves without the lock
	InDoubt bool      // it is cut off, and leaves the address to any member that answers for it
	Able    bool      // it could bind the address
	// Unchecked says that it is not able only because a check has no result yet.
	Unchecked bool
	Fit       bool
	DeadMan   time.Duration
	Pause     time.Duration // for which an owner may stall: see [announcer.ProofConfig]

	Dead      string    // the node whose host the host check has found dead
	DeadSince time.Time // when that host was heard last
	DeadUntil time.Time // until when its latest miss shows that it is silent
}

// broken reports whether the address is a reason for its group to leave this host. After a stall of the switch, the
// lock's holder goes on serving an address that it could not bind yet.
func (s Standing) broken() bool { return !s.Able && !s.Unchecked && !(s.serves() && s.Fit) }

func (s Standing) serves() bool { return !s.Since.IsZero() }

// Loss says how an address has lost its owner.
type Loss struct {
	From  string // the member that served it; empty if unknown
	Heard bool   // From is known from the wire, and not only from the keys
	Cause Cause
	Since time.Time
}

// Cause is why an address has no owner.
type Cause string

// The causes.
const (
	HostDead   Cause = "its host does not answer"
	Stopped    Cause = "it has stopped serving"
	Unanswered Cause = "the address does not answer"
)

const (
	// maxAge is the age at which a signal is ignored. A process that was paused finds such signals in its socket.
	maxAge = time.Second
	// idle is the wait of a deputy that only listens. Nothing depends on the step after it.
	idle = time.Hour
)

// A Deputy acts for one address while Consul cannot.
type Deputy struct {
	// Set by NewDeputy, never changed.
	cluster *Cluster
	address Address
	addr    netip.Addr
	name    string
	link    *link.Link
	log     hclog.Logger
	changed latest.Wake // set when the Standing changes
	pollDue latest.Wake // set by LookForRival

	otherOwner atomic.Pointer[station] // another host that serves the address; set by Run; nil: none is known
	bids       otherBids               // noted by Run and by a Clearance
	clearing   atomic.Bool             // a Clearance is open
	checked    atomic.Pointer[station] // see Watched; set by Run
	position   atomic.Int64            // see Cluster.Position; set by Run

	// Owned by the goroutine of Run.
	messenger   messenger
	signals     link.SignalListener
	claims      link.Listener
	seenServed  bool    // this process has known a host to serve the address
	generation  uint32  // the highest that any owner has signalled; each takeover without the lock raises it
	ownerSignal station // the latest that says serving or stopped
	standby     standbyState
	staleLock   staleLock
	owner       ownerState
}

// NewDeputy returns the deputy of an address on a link. It starts nothing.
func NewDeputy(c *Cluster, a Address, addr netip.Addr, l *link.Link, log hclog.Logger) *Deputy {
	d := &Deputy{cluster: c, address: a, addr: addr, name: addr.String(), link: l, log: log, changed: latest.NewWake(), pollDue: latest.NewWake()}
	d.messenger.deputy = d
	return d
}

// On reports whether the mode is in effect, which needs all members.
func (d *Deputy) On() bool {
	keys, _ := d.cluster.locks.State()
	return keys != nil && d.address.Standing().Mode && keys.NoFailover(d.name) == nil
}

// Wake reports that the [Standing] has changed. It never blocks.
func (d *Deputy) Wake() { d.changed.Set() }

// Watched returns the member whose host must be checked instead of the lock's owner, or an empty string. mac is
// the one from which it signals, or nil.
func (d *Deputy) Watched() (node string, mac net.HardwareAddr) {
	if s := d.checked.Load(); s != nil {
		return s.node, s.mac
	}
	return "", nil
}

// ServedElsewhere reports whether another host is known to serve the address, which the keys cannot show.
func (d *Deputy) ServedElsewhere() bool {
	s := d.otherOwner.Load()
	return s != nil && time.Since(s.at) < 2*d.cluster.period()
}

// activeStandIn returns the member that has recently signalled that it serves without Consul, and has not stopped since.
func (d *Deputy) activeStandIn() (owner station, ok bool) {
	if s := d.otherOwner.Load(); s != nil && s.said.kind == kindServing && d.ServedElsewhere() {
		return d.named(*s), true
	}
	return station{}, false
}

// Settles reports whether a claim from this MAC is a member's. The deputy resolves those, so they are no conflict.
func (d *Deputy) Settles(mac net.HardwareAddr) bool {
	s := d.otherOwner.Load()
	return d.On() && (d.identify(mac).node != "" || (s != nil && s.said.kind == kindServing && slices.Equal(s.mac, mac)))
}

// Stopped tells the other members that this host has unbound the address, so that they need not find out.
func (d *Deputy) Stopped() {
	if d.justStolen() {
		return
	}
	const copies = 2 // one may get lost
	ctx, cancel := context.WithTimeout(context.Background(), leaderTimeout)
	defer cancel()
	m := messenger{deputy: d}
	for range copies {
		_ = m.send(ctx, signal{kind: kindStopped})
	}
}

// justStolen reports whether a member has stolen the lock from this host, and is about to bind the address. Any frame of this
// host would void the verdict of its host check, and cost it a proof.
func (d *Deputy) justStolen() bool {
	keys, _ := d.cluster.locks.State()
	if failing, _ := d.cluster.locks.Outage(); failing || keys == nil {
		return false
	}
	l := keys.Locks[d.name]
	return l.Session != "" && l.Record.TookFrom == d.cluster.locks.Node() && len(l.Record.Before) > 0
}

// Run acts for the address until ctx ends.
func (d *Deputy) Run(ctx context.Context) {
	defer d.cluster.join(d)()
	d.signals, d.claims = d.link.Wire.Signals(d.addr), d.link.Wire.Listen(d.addr)
	defer d.signals.Close()
	defer d.claims.Close()
	next := time.NewTimer(idle)
	defer next.Stop()
	for ctx.Err() == nil {
		failing, changed := d.cluster.locks.Outage()
		_, linkChanged := d.link.State()
		next.Reset(d.step(ctx, failing))
		select {
		case h := <-d.signals.C():
			d.onSignal(ctx, h)
		case c := <-d.claims.Claims():
			d.onClaim(ctx, c)
		case <-d.pollDue:
			_ = d.messenger.send(ctx, signal{kind: kindPoll})
		case <-changed:
		case <-linkChanged:
		case <-d.changed:
		case <-next.C:
		case <-ctx.Done():
		}
	}
}

// step does what is due, and returns the time until the next step.
func (d *Deputy) step(ctx context.Context, failing bool) time.Duration {
	s := d.address.Standing()
	if s.Since != d.owner.since {
		d.owner = ownerState{since: s.Since, generation: d.generation}
	}
	d.seenServed = d.seenServed || s.serves() || d.otherOwner.Load() != nil
	switch {
	case !d.On():
		d.standby = standbyState{quietUntil: d.standby.quietUntil}
		d.setWatched("")
	case s.serves():
		d.standby = standbyState{quietUntil: d.standby.quietUntil, gone: d.standby.gone, vetoed: d.standby.vetoed}
		d.setWatched("")
		return d.stepOwner(ctx, s, failing)
	default:
		return d.stepStandby(ctx, s, failing)
	}
	return idle
}

// onSignal handles a signal in whichever role this host has.
func (d *Deputy) onSignal(ctx context.Context, h announcer.ReceivedSignal) {
	from := d.identifySignal(h)
	d.messenger.noteSender(from)
	keys, _ := d.cluster.locks.State()
	if time.Since(from.at) > maxAge || from.said.kind == kindPoll {
		return
	}
	d.bids.note(from)
	if from.said.kind == kindBid && keys != nil && vetoes(keys, d.name, from) {
		d.messenger.tell(ctx, signal{kind: kindVeto, value: macSuffix(from.mac)}, from)
		return
	}
	delete(d.standby.gone, from.node)
	switch from.said.kind {
	case kindServing:
		d.generation = max(d.generation, from.said.value)
		d.otherOwner.Store(&from)
		d.ownerSignal = from
		if keys != nil && bans(keys, d.name, from.node) {
			_ = d.link.Wire.SendSignalTo(ctx, d.addr, signal{kind: kindBan, value: uint32(keys.Index)}.encode(), from.mac)
		}
	case kindStopped:
		d.ownerSignal = from
	}
	switch s := d.address.Standing(); {
	case !d.On(): // a member without Consul may not know that yet, so a clearance still needs its signals
	case s.serves():
		d.onOwnerSignal(ctx, s, from)
	default:
		d.onStandbySignal(ctx, s, from)
	}
}

// onClaim notes that another host has the address.
func (d *Deputy) onClaim(ctx context.Context, c announcer.Claim) {
	if d.messenger.awaitsAnswer() || d.standby.loss.Cause != "" { // while all is well, a claim costs no frame
		if d.messenger.noteClaim(ctx, c) {
			d.standby.quietUntil = later(d.standby.quietUntil, time.Now().Add(bindWithin)) // a bid starts again
		}
		if c.Indirect {
			return
		}
	}
	from := d.identify(c.MAC)
	from.at = c.Received
	if d.address.Standing().serves() {
		if d.Settles(c.MAC) {
			d.onRivalClaim(from)
		}
		return
	}
	if s := d.ownerSignal; s.said.kind == kindServing && slices.Equal(s.mac, c.MAC) && c.Received.Sub(s.at) < 2*d.cluster.period() {
		from.said = s.said // one signal may get lost
	}
	if s, ok := d.activeStandIn(); ok && slices.Equal(s.mac, c.MAC) && !d.holdsLock(s.node) {
		from.said = s.said // its process may be dead, and no record tells the next holder to wait for its kernel
	}
	if c.Received.After(d.standby.loss.Since) {
		d.otherOwner.Store(&from)
		d.standby.noteOwner(from)
	}
}

// holdsLock reports whether the keys name a node as the lock's owner.
func (d *Deputy) holdsLock(node string) bool {
	keys, _ := d.cluster.locks.State()
	return keys != nil && keys.Locks[d.name].Record.Node == node
}

func (d *Deputy) identifySignal(h announcer.ReceivedSignal) station {
	from := d.identify(h.MAC)
	from.said, from.at = decode(h.Signal), h.Received
	return from
}

func (d *Deputy) identify(mac net.HardwareAddr) station {
	keys, _ := d.cluster.locks.State()
	return station{mac: mac, node: peer.MemberWith(keys, mac)}
}

// named adds the node to a station that was heard before the keys knew it.
func (d *Deputy) named(s station) station {
	if s.node == "" {
		s.node = d.identify(s.mac).node
	}
	return s
}

// self returns this host as the others see it when it sends s.
func (d *Deputy) self(s signal) station {
	here, _ := d.link.State()
	return station{said: s, mac: here.MAC}
}

// source returns this host's own address on the segment, or the zero Addr.
func (d *Deputy) source() netip.Addr {
	here, _ := d.link.State()
	return here.Identity.Source(d.addr)
}

func (d *Deputy) setWatched(node string) {
	mac := d.signalsFrom(node)
	before, beforeMAC := d.Watched()
	if before != node || !slices.Equal(beforeMAC, mac) {
		d.checked.Store(&station{node: node, mac: mac})
		d.cluster.rewatch()
	}
}

// signalsFrom returns the MAC from which a member has signalled as the owner, or nil. A bond may have moved to another of
// the host's MACs since the keys were written.
func (d *Deputy) signalsFrom(node string) net.HardwareAddr {
	if node == "" || node != d.ownerSignal.node {
		return nil
	}
	return d.ownerSignal.mac
}

// inGroup reports whether this host is fit for the address and can serve its whole group. It also returns where the
// group is, and with groupElsewhere on which node.
func (d *Deputy) inGroup(keys *leasestate.State, s Standing) (fit bool, p groupPlace, node string) {
	group := d.cluster.groupOf(keys, d.name)
	fit = s.Fit && !slices.ContainsFunc(group, func(o *Deputy) bool { return o != d && o.address.Standing().broken() })
	if len(group) == 0 || group[0] == d {
		return fit, groupUndecided, ""
	}
	switch first := group[0].otherOwner.Load(); {
	case group[0].address.Standing().serves():
		return fit, groupHere, ""
	case first != nil && group[0].ServedElsewhere() && first.node != "" && !first.said.unfit:
		return fit, groupElsewhere, first.node
	}
	return fit, groupUndecided, ""
}
