package simulation

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// wrong says what is not as configurations, services and operators want it, or nothing. It leaves out excused addresses.
func (c *cluster) wrong(excused func(netip.Addr) bool) string {
	keys := c.readKeys()
	for _, h := range c.hosts {
		m, wrong := c.member(h, keys)
		if wrong == "" {
			wrong = c.wrongMember(h, m, excused)
		}
		if wrong != "" {
			return wrong
		}
	}
	for _, h := range c.elsewhere {
		if _, wrong := c.member(h, keys); wrong != "" {
			return wrong
		}
	}
	for _, addr := range c.addrs {
		if wrong := c.wrongOwner(addr, keys.Members); wrong != "" && !excused(addr) {
			return wrong
		}
	}
	for name := range keys.Members {
		if keys.MayBeDead(name) {
			return name + " lives, and is nobody's successor because it may be dead"
		}
	}
	return ""
}

// readKeys returns the state of the keys in Consul. It reads them only after a change.
func (c *cluster) readKeys() *kv.State {
	if pairs := c.consul.List(c.keys.Folder()); c.state == nil || !slices.Equal(pairs, c.pairs) {
		c.pairs, c.state = pairs, kv.Next(nil, c.keys, kv.List{Pairs: pairs, Index: c.consul.Index()})
	}
	return c.state
}

// member returns the member key of a host whose process runs.
func (c *cluster) member(h *host, keys *kv.State) (m kv.Member, wrong string) {
	m, member := keys.Members[h.name]
	c.mu.Lock()
	p := h.process
	c.mu.Unlock()
	switch {
	case p == nil || p.gate.ctx.Err() != nil || p.stopped != 0:
		return m, h.name + " runs no instance"
	case !member:
		return m, h.name + " is no member"
	}
	return m, ""
}

// wrongMember says what is wrong with what a host tells the others of itself, or nothing.
func (c *cluster) wrongMember(h *host, m kv.Member, excused func(netip.Addr) bool) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, v := range h.config.VIPs {
		name := v.Addr().String()
		_, contends := m.VIPs[name]
		holds := c.ledger.lock(c.keys.Lock(name)).Session == m.Session
		fit := h.isFit(v)
		may := fit || v.WhenNoneFit != config.NoneFitRelease
		priority := m.VIPs[name].Priority
		wanted := min(max(v.Priority+h.process.offset, 0), kv.MaxPriority)
		switch {
		case contends != (may || holds) && !excused(v.Addr()):
			return fmt.Sprintf("%s contends for %s: %t, and may: %t", h.name, name, contends, may)
		case !contends:
		case priority != wanted:
			return fmt.Sprintf("%s has priority %d for %s, not %d", h.name, priority, name, wanted)
		case m.IsUnfit(name) == fit && !excused(v.Addr()):
			return fmt.Sprintf("%s says that it is fit for %s: %t", h.name, name, !fit)
		case fit && slices.Contains(slices.Concat(slices.Collect(maps.Values(m.Warning))...), name) != h.warnsFor(v.Addr()) && !excused(v.Addr()):
			return fmt.Sprintf("%s says that it has a warning for %s: %t", h.name, name, !h.warnsFor(v.Addr()))
		case slices.Contains(m.Flapping, name) && !h.mayFlap(v.Addr()):
			return fmt.Sprintf("%s says that it is flapping for %s", h.name, name)
		}
	}
	for name := range m.VIPs {
		if _, configured := h.vip(netip.MustParseAddr(name)); !configured && !isNuisance(netip.MustParseAddr(name)) {
			return fmt.Sprintf("%s contends for %s, which is not configured", h.name, name)
		}
	}
	return ""
}

// wrongOwner says what is wrong with an address, or nothing.
func (c *cluster) wrongOwner(addr netip.Addr, members map[string]kv.Member) string {
	c.net.mu.Lock()
	owners := names(c.net.client.owners(addr))
	c.net.mu.Unlock()
	lock := c.ledger.lock(c.keys.Lock(addr.String()))
	w := c.wanted(addr)
	record := lock.Record
	owner := c.named(record.Node)
	serving := record.State == kv.RecordHeld || record.State == kv.RecordHandover   // after a restored snapshot
	lastResort := slices.Contains(c.elsewhere, owner) && c.pinOf(addr) != kv.Nobody // a pin moves nothing to a host that is not willing
	switch {
	case (lock.Session == "" || lastResort) && owners == "" && len(w.willing) == 0:
		return ""
	case len(w.able) == 0:
		return fmt.Sprintf("nobody may have %s, which %s answers for and session %q holds", addr, owners, lock.Session)
	case lock.Session == "" || owner == nil || members[owner.name].Session != lock.Session:
		return fmt.Sprintf("no member holds the lock of %s", addr)
	case !serving || w.answers(owner) != owners:
		return fmt.Sprintf("%q answers for %s, but the record is of %s: %q", owners, addr, record.Node, record.State)
	case len(w.willing) > 0 && !slices.Contains(w.willing, owner) && !slices.Contains(w.staying, owner):
		return fmt.Sprintf("%s has %s, which belongs elsewhere", owner.name, addr)
	case len(w.willing) == 0 && !slices.Contains(w.able, owner):
		return fmt.Sprintf("%s has %s, which it must not have", owner.name, addr)
	}
	return c.apart(addr, owner, w) + c.wrongWarning(addr, owner, w) + c.wrongRank(addr, owner, w, members) + c.wrongHooks(addr, owner)
}

// wanted is where an address may be.
type wanted struct {
	able    []*host // they may keep it
	willing []*host // they should take it, and those that are fit if there are any
	staying []*host // they are drained, but keep it, because they are fit and no willing host is
	unbound []*host // they only hold its lock
}

func (w wanted) answers(owner *host) string {
	if slices.Contains(w.unbound, owner) {
		return ""
	}
	return owner.name
}

// wanted returns where configurations, services and operators want an address.
func (c *cluster) wanted(addr netip.Addr) (w wanted) {
	pin := c.pinOf(addr)
	if pin == kv.Nobody {
		return w
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	var fit []*host
	for _, h := range c.hosts {
		v, configured := h.vip(addr)
		if !configured {
			continue
		}
		if v.Unbound {
			w.unbound = append(w.unbound, h)
		}
		isFit := h.isFit(v)
		if !isFit && v.WhenNoneFit == config.NoneFitRelease {
			continue
		}
		w.able = append(w.able, h)
		if pin != "" && pin != h.name {
			continue
		}
		if c.consul.Get(c.keys.Drain(h.name)) != nil {
			if isFit {
				w.staying = append(w.staying, h)
			}
			continue
		}
		w.willing = append(w.willing, h)
		if isFit {
			fit = append(fit, h)
		}
	}
	if len(fit) > 0 {
		w.willing, w.staying = fit, nil
	}
	return w
}

// wrongWarning says that the owner has a warning although another host passes, or nothing. A host may keep an address that has
// come back to it from another warning.
func (c *cluster) wrongWarning(addr netip.Addr, owner *host, w wanted) string {
	sentBack := slices.ContainsFunc(c.groupOf(addr), func(one netip.Addr) bool { return c.ledger.custodyOf(c.lockOf(one)).sentBack })
	c.mu.Lock()
	defer c.mu.Unlock()
	passing := slices.IndexFunc(w.willing, func(h *host) bool {
		v, _ := h.vip(addr)
		return h.isFit(v) && !h.warnsFor(addr)
	})
	if passing < 0 || sentBack || !owner.warnsFor(addr) || !slices.Contains(w.willing, owner) {
		return ""
	}
	return fmt.Sprintf("%s has %s despite a warning, and %s passes", owner.name, addr, w.willing[passing].name)
}

// wrongRank says that another host comes before the owner, which hands its addresses over
// to better placed ones. That takes longer where a host may rank last.
func (c *cluster) wrongRank(addr netip.Addr, owner *host, w wanted, members map[string]kv.Member) string {
	c.mu.Lock()
	v, _ := owner.vip(addr)
	c.mu.Unlock()
	if c.theme != followedFaults || v.PreemptDelay == 0 || !slices.Contains(w.willing, owner) || members[owner.name].VIPs[addr.String()].Demoted() {
		return ""
	}
	for _, h := range w.willing {
		better := members[h.name].VIPs[addr.String()].Compare(members[owner.name].VIPs[addr.String()]) < 0
		if better && !c.excusedBy(groupNotPreempted, addr, v.Group != "" && c.nuisances.has(unservable)) {
			return fmt.Sprintf("%s has %s, and %s is better placed", owner.name, addr, h.name)
		}
	}
	return ""
}

// wrongHooks says what the hooks of a host have not been told, or nothing.
func (c *cluster) wrongHooks(addr netip.Addr, owner *host) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, h := range c.hosts {
		v, _ := h.vip(addr)
		if !slices.ContainsFunc(h.config.Hooks, func(k config.Hook) bool { return k.Name != provider }) || h.process == nil {
			continue
		}
		switch fitness := h.process.diary.toldFitness(addr); {
		case !h.process.diary.knows(addr, h == owner):
			return fmt.Sprintf("the hooks of %s know that it has %s: %t", h.name, addr, h != owner)
		case len(v.Require) > 0 && fitness != fitnessEvent(h.isFit(v)):
			return fmt.Sprintf("the hooks of %s know of %s: %q", h.name, addr, fitness)
		}
	}
	return ""
}

func fitnessEvent(fit bool) config.HookEvent {
	if fit {
		return config.HookFit
	}
	return config.HookUnfit
}
