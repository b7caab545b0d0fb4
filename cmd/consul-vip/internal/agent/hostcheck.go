package agent

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/peer"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/status"
	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/latest"
	"github.com/consul-vip/consul-vip/internal/printable"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

const (
	// lineDebounce is how long changes of the keys are collected before it is worked
	// out anew which hosts to check. With thousands of addresses that is some work.
	lineDebounce = 250 * time.Millisecond
	// lineRefresh is how often that is worked out at least: for how long a host may miss more
	// depends on the time.
	lineRefresh = time.Minute
	// longestLine: this many members in line for an address check the host that owns it.
	longestLine = 2

	// wronglyDead is how soon after its death a host must be heard again to prove that
	// it was alive. Its misses are doubled then, for as long as a day.
	wronglyDead = 10 * time.Second
	doubledFor  = 24 * time.Hour
	mostDoubled = 4 // times
)

// hostCheckWire is the wire as the host check uses it: *announcer.Wire.
type hostCheckWire interface {
	CheckHost(ctx context.Context, c announcer.HostCheckConfig, changed func(announcer.HostState)) error
	MeasureLoss(ctx context.Context, source netip.Addr, host announcer.Host, interval time.Duration) error
	LastHeard() time.Time
	Meet(ctx context.Context, source, host netip.Addr) error
	Witnessed(ctx context.Context, source netip.Addr, w announcer.Witnesses) bool
	Hears(ctx context.Context, source netip.Addr, w announcer.Witnesses) bool
}

// hostKey names a check: one for each host, link and setting.
type hostKey struct {
	node  string
	link  *link      // a reload may close an interface and open it anew
	addr  netip.Addr // the host's own
	macs  string     // of the host, the one to ask first
	from  netip.Addr // our own
	check config.HostCheck
}

// host is the host as the wire knows it.
func (k hostKey) host() announcer.Host {
	return announcer.Host{Addr: k.addr, MACs: peer.ParseMACs(strings.Fields(k.macs))}
}

// hostCheck is a check of a host that owns addresses for which this host is in line.
type hostCheck struct {
	// Set when it starts, never changed.
	key  hostKey
	stop context.CancelFunc

	state  latest.Latest[announcer.HostState] // set by the check's goroutine
	silent latest.Latest[time.Time]           // until when its latest miss counts; set by the check's goroutine
	missed atomic.Int64                       // intervals in a row; set by the check's goroutine
	addrs  atomic.Pointer[[]netip.Addr]       // that the host owns, those of the check's family first; set by the loop

	// Owned by the loop.
	owned map[netip.Addr]*vip
	dead  time.Time // when it counted as dead; zero: it does not
	since time.Time // when the check began, or the host was heard again
}

// ownerSeen is the session that has the lock of an address, and since when, whether its host is checked
// or not.
type ownerSeen struct {
	session string
	since   time.Time

	first     bool      // this host is first in line behind it
	overtaken time.Time // when it has ceased to be; zero: it is, or has never been
}

func (o *ownerSeen) see(session string) {
	if o.session != session {
		*o = ownerSeen{session: session, since: time.Now()}
	}
}

// place notes this host's position in the line behind the owner.
func (o *ownerSeen) place(position int) {
	switch {
	case position == 0:
		o.first, o.overtaken = true, time.Time{}
	case o.first:
		o.first, o.overtaken = false, time.Now()
	}
}

// hostChecks are the checks that run. The loop owns them.
type hostChecks struct {
	running map[hostKey]*hostCheck
	changed latest.Wake // set by each check's goroutine after its state has changed
	due     <-chan time.Time
	dueAt   time.Time
	doubled map[doubledKey]doubled
}

// doubledKey names a host on a link that once counted as dead without being so.
type doubledKey struct {
	node string
	link int
}

type doubled struct {
	times int
	until time.Time
}

func newHostChecks() hostChecks {
	return hostChecks{running: map[hostKey]*hostCheck{}, changed: latest.NewWake(), doubled: map[doubledKey]doubled{}}
}

// updateSoon has the checks updated after a while, unless that is due before.
func (c *hostChecks) updateSoon(after time.Duration) {
	if at := time.Now().Add(after); c.due == nil || at.Before(c.dueAt) {
		c.due, c.dueAt = time.After(after), at
	}
}

// updateHostChecks starts and ends checks, as the latest State of the keys asks for.
func (a *agent) updateHostChecks() {
	a.checks.due = nil
	keys, _ := a.keeper.State()
	wanted, known := map[hostKey]map[netip.Addr]*vip{}, map[ownerOn]hostKey{}
	for addr, s := range a.slots {
		if keys != nil {
			s.vip.seen.see(keys.Locks[addr.String()].Session)
		}
		key, ok := a.toCheck(s.vip, keys, known)
		if !ok {
			s.vip.setDead(nil)
			continue
		}
		if wanted[key] == nil {
			wanted[key] = map[netip.Addr]*vip{}
		}
		wanted[key][addr] = s.vip
	}
	for key, owned := range wanted {
		c := a.checks.running[key]
		if c == nil {
			c = a.startHostCheck(key, owned)
		} else {
			c.own(owned)
		}
		a.judge(c)
	}
	for key, c := range a.checks.running {
		if wanted[key] != nil {
			continue
		}
		c.owned = nil
		if left := wronglyDead - time.Since(c.dead); !c.dead.IsZero() && left > 0 && a.links[key.link.index] == key.link {
			a.checks.updateSoon(left) // it may be heard again
			continue
		}
		c.stop()
		delete(a.checks.running, key)
	}
	a.checks.updateSoon(lineRefresh)
}

// ownerOn is an owner as its locks describe it, seen from a link. Most of its locks say the same.
type ownerOn struct {
	node  string
	owner leasestate.Owner
	link  *link
}

// toCheck returns which host to check for an address, if any. A host is checked by those who may have to
// take the address: the first and the second in line. The owner's record must name its MAC and its own
// address. Hosts that are known are not worked out again.
func (a *agent) toCheck(v *vip, keys *leasestate.State, known map[ownerOn]hostKey) (key hostKey, ok bool) {
	cfg := v.cfg()
	if keys == nil || cfg.Takeover == config.TakeoverStrict || cfg.HostCheck.Misses == 0 || v.ineligible() != nil {
		return hostKey{}, false
	}
	name := cfg.Addr().String()
	l := keys.Locks[name]
	if l.Session == "" || l.Record.State != leasestate.RecordHeld || l.Record.Session != l.Session {
		return hostKey{}, false
	}
	on := ownerOn{l.Record.Node, l.Record.Owner, v.link}
	if key, ok = known[on]; !ok {
		key = ownerKey(l.Record, keys, v.link)
		known[on] = key
	}
	if key == (hostKey{}) {
		return hostKey{}, false
	}
	position, candidate := a.keeper.InLine(keys, name)
	if !candidate {
		return hostKey{}, false
	}
	if v.seen.place(position); position >= longestLine {
		return hostKey{}, false
	}
	key.check = cfg.HostCheck
	key.check.Misses *= a.doubledMisses(l.Record.Node, v.link.index)
	return key, true
}

// ownerKey names the check of a lock's owner from a link, without its settings. It is zero if that
// host cannot be checked, or is this one.
func ownerKey(r leasestate.Record, keys *leasestate.State, l *link) hostKey {
	here, _ := l.state.Get()
	host := checkedHost(r, keys, here.Local)
	source := here.Identity.Source(host.Addr)
	if !host.Addr.IsValid() || len(host.MACs) == 0 || !source.IsValid() || host.Has(here.MAC) {
		return hostKey{}
	}
	return hostKey{node: r.Node, link: l, addr: host.Addr, macs: strings.Join(peer.FormatMACs(host.MACs), " "), from: source}
}

// checkedHost returns the host of a lock's owner as it is to be checked. One that owns
// addresses of both families is checked once, by ARP, if it has an IPv4 address of its own.
func checkedHost(r leasestate.Record, keys *leasestate.State, here peer.Local) announcer.Host {
	host := peer.DecodeOwner(r.Owner).Station()
	other := here.Member(keys, r.Node, announcer.IPv4)
	if host.Addr.Is6() && len(host.MACs) > 0 && other.Has(host.MACs[0]) && here.Identity.Source(other.Addr).IsValid() {
		host.Addr = other.Addr
	}
	return host
}

// startHostCheck starts to check the host that owns these addresses.
func (a *agent) startHostCheck(key hostKey, owned map[netip.Addr]*vip) *hostCheck {
	c := &hostCheck{key: key, since: time.Now()}
	a.checks.running[key] = c
	c.own(owned)
	missed := a.missedOf(key.node)
	c.stop = a.background.spawn(func(ctx context.Context) error {
		if err := c.key.link.wire.Use(key.addr); err != nil {
			return err
		}
		c.key.link.used.Set() // its gateway has to be met
		err := c.key.link.wire.CheckHost(ctx, announcer.HostCheckConfig{
			Host: key.host(), Source: key.from,
			Interval: key.check.Interval, Misses: key.check.Misses,
			Canary:    func() announcer.Canary { return a.canary(c) },
			Witnesses: func() announcer.Witnesses { return a.witnessesOf(c) },
			Missed:    &c.missed, AllMissed: missed, Silent: c.silent.Set,
		}, func(s announcer.HostState) {
			if !s.Dead {
				c.silent.Set(time.Time{})
			}
			c.state.Set(s)
			a.checks.changed.Set()
		})
		if errors.Is(err, announcer.ErrClosed) {
			return nil // the wire tells the loop itself
		}
		return err
	})
	if !c.key.link.alone && a.witnessesOf(c).None() {
		c.key.link.alone = true
		a.log.Warn("host check without effect: no witness, neither a gateway nor a third member, can prove that this host is heard",
			"interface", c.key.link.name, "node", key.node)
	}
	return c
}

// mostMissed is how many nodes have a count of misses, if not more are checked at once: each is a series of
// the metrics, and hosts may be replaced under new names.
const mostMissed = 100

// missedOf returns the count of all intervals that a node has missed.
func (a *agent) missedOf(node string) *atomic.Uint64 {
	if n := a.missed[node]; n != nil {
		return n
	}
	if len(a.missed) >= mostMissed {
		checked := map[string]bool{}
		for key := range a.checks.running {
			checked[key.node] = true
		}
		maps.DeleteFunc(a.missed, func(node string, _ *atomic.Uint64) bool { return !checked[node] })
	}
	a.missed[node] = new(atomic.Uint64)
	return a.missed[node]
}

// witnessesOf returns who can prove that this host is heard, while another is not.
func (a *agent) witnessesOf(c *hostCheck) announcer.Witnesses {
	keys, _ := a.keeper.State()
	here, _ := c.key.link.state.Get()
	return here.Witnesses(keys, announcer.Of(c.key.addr), c.key.node)
}

// canary returns an address that the host owns at this moment: it may have handed one
// over since the loop has looked. One that is taken from a dead host may still be in its
// kernel. Each miss has another one, because a host that lacks one may serve the others.
func (a *agent) canary(c *hostCheck) announcer.Canary {
	keys, _ := a.keeper.State()
	here, _ := c.key.link.state.Get()
	addrs, turn := *c.addrs.Load(), int(max(c.missed.Load()-1, 0))
	for i := range addrs {
		addr := addrs[(turn+i)%len(addrs)]
		if r := keys.Locks[addr.String()].Record; r.State == leasestate.RecordHeld && r.Node == c.key.node {
			return announcer.Canary{Addr: addr, Source: here.Identity.Source(addr)}
		}
	}
	if state, _ := c.state.Get(); state.Dead && len(addrs) > 0 {
		return announcer.Canary{Addr: addrs[0], Source: here.Identity.Source(addrs[0])}
	}
	return announcer.Canary{}
}

// own replaces the addresses that the host owns.
func (c *hostCheck) own(owned map[netip.Addr]*vip) {
	other := func(addr netip.Addr) int {
		if announcer.Of(addr) == announcer.Of(c.key.addr) {
			return 0
		}
		return 1
	}
	addrs := slices.SortedFunc(maps.Keys(owned), func(a, b netip.Addr) int {
		return cmp.Or(other(a)-other(b), a.Compare(b))
	})
	if state, _ := c.state.Get(); !state.Dead {
		c.addrs.Store(&addrs)
	}
	c.owned = owned
}

// onHostStates looks at every check whose host has died, or is heard again.
func (a *agent) onHostStates() {
	for _, c := range a.checks.running {
		if state, _ := c.state.Get(); state.Dead && c.dead.IsZero() {
			a.updateHostChecks() // the host may have told of another MAC a moment ago
			break
		}
	}
	for _, c := range a.checks.running {
		a.judge(c)
	}
}

// judge has the addresses of a dead host taken, or spares them. The host must have
// answered since it became their owner, for as long as it has not answered now.
func (a *agent) judge(c *hostCheck) {
	state, _ := c.state.Get()
	switch {
	case state.Dead && c.dead.IsZero():
		c.dead = time.Now()
		a.checks.updateSoon(wronglyDead)
		a.log.Warn("a host does not answer on the wire", "node", c.key.node, "interface", c.key.link.name,
			"misses", c.key.check.Misses, "silent_for", printable.Duration(c.dead.Sub(state.Since)), "addresses", len(c.owned))
	case !state.Dead && !c.dead.IsZero():
		a.onHeardAgain(c)
	}
	// A check that began after this has not heard the host often enough.
	inTime := state.Since.Add(-c.key.check.Interval * time.Duration(c.key.check.Misses))
	for _, v := range c.owned {
		if !state.Dead || v.seen.since.After(inTime) {
			v.setDead(nil)
			continue
		}
		// A member that comes into line begins its check up to lineDebounce later.
		overtaken := v.seen.overtaken.After(inTime.Add(-lineDebounce))
		v.setDead(&dead{session: v.seen.session, since: state.Since, found: c.dead, overtaken: overtaken, silent: &c.silent})
	}
}

// onHeardAgain notes that a host answers that counted as dead. Addresses that were taken
// from it are announced at once, so that it learns whose they are.
func (a *agent) onHeardAgain(c *hostCheck) {
	away := time.Since(c.dead)
	c.dead, c.since = time.Time{}, time.Now()
	log := a.log.With("node", c.key.node, "interface", c.key.link.name)
	log.Info("the host answers on the wire again", "after", printable.Duration(away))
	for _, v := range a.vipsOn(c.key.link) {
		v.heard.Set()
	}
	if away >= wronglyDead {
		return
	}
	key := doubledKey{c.key.node, c.key.link.index}
	d := doubled{min(2*a.doubledMisses(key.node, key.link), mostDoubled), time.Now().Add(doubledFor)}
	a.checks.doubled[key] = d
	a.checks.updateSoon(lineDebounce)
	log.Warn("the host was not dead: it may miss more from now on", "times", d.times, "for", doubledFor.String())
}

// doubledMisses is the factor by which a host may miss more than is configured.
func (a *agent) doubledMisses(node string, link int) int {
	d, ok := a.checks.doubled[doubledKey{node, link}]
	if !ok || time.Now().After(d.until) {
		return 1
	}
	return d.times
}

// hostStatus describes the checks that run, in order.
func (a *agent) hostStatus() []status.HostCheck {
	all := []status.HostCheck{}
	for _, key := range slices.SortedFunc(maps.Keys(a.checks.running), func(a, b hostKey) int {
		return cmp.Or(cmp.Compare(a.node, b.node), a.addr.Compare(b.addr),
			cmp.Compare(a.link.name, b.link.name), cmp.Compare(a.check.Interval, b.check.Interval))
	}) {
		c := a.checks.running[key]
		s := status.HostCheck{
			Node: key.node, Host: key.addr.String(), Interface: key.link.name, Addresses: []string{},
			State: status.HostAlive, Since: c.since, Missed: int(c.missed.Load()), Misses: key.check.Misses,
		}
		for _, addr := range slices.SortedFunc(maps.Keys(c.owned), netip.Addr.Compare) {
			s.Addresses = append(s.Addresses, addr.String())
		}
		switch state, _ := c.state.Get(); {
		case state.Dead:
			s.State, s.Since = status.HostDead, state.Since
		case state.Heard == 0:
			s.State = status.HostUnknown
		}
		all = append(all, s)
	}
	return all
}

// misses returns the intervals that each node has missed in total.
func (a *agent) misses() map[string]uint64 {
	misses := map[string]uint64{}
	for node, n := range a.missed {
		misses[node] = n.Load()
	}
	return misses
}
