package agent

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/agent/link"
	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/netif"
)

const (
	// relocateDelay gathers the events of one reconfiguration, and limits how often a busy host's interfaces are
	// listed.
	relocateDelay = 50 * time.Millisecond
	// relocateRetry is the pause after a failure that no event will follow, such as a lack of descriptors.
	relocateRetry = time.Second
)

// site is the link that an address belongs on.
type site struct {
	link *link.Link
	last netif.Place // where it was found last, also while its link is missing
}

// here reports whether the address belongs on this host, even if its interface is missing for the moment.
func (s site) here() bool { return s.link.Missing == nil || s.last.Interface != nil }

// locator finds the sites of addresses among the interfaces of one moment.
type locator struct {
	*agent
	has     Interfaces
	missing map[string]*link.Link // by reason
	chosen  map[string]bool       // the interfaces that choose has logged
}

func (a *agent) newLocator() (locator, error) {
	has, err := a.machine.Host.Interfaces()
	return locator{a, has, map[string]*link.Link{}, map[string]bool{}}, err
}

// locate finds the current site of an address, given its previous site if it had one, and opens the link if necessary. If
// there is no interface, or its wire cannot be opened, the site gets a link with Missing set. Only the second case is an
// error.
func (l locator) locate(v config.VIP, was site) (site, error) {
	if v.Unbound {
		return site{link: l.noLink}, nil
	}
	place, err := l.has.Locate(v.Addr(), v.Interface, was.last)
	if errors.Is(err, netif.ErrAmbiguous) {
		place, err = l.choose(v.Addr(), err)
	}
	if err != nil {
		return l.without(v, was, err), nil
	}
	if was.link != nil && was.link.Is(place.Interface) {
		return site{was.link, place}, nil
	}
	on, opened, err := l.links.Open(place.Interface, v.Addr())
	if err != nil {
		return l.without(v, was, fmt.Errorf("%s: %w", place.Interface.Name, err)), err
	}
	if opened {
		l.onLinksChanged(on)
	}
	return site{on, place}, nil
}

// choose picks one of several interfaces in an address's subnet. A running agent keeps its interface when a second one
// appears, so a refusal would only show at the next restart, and on one host after the other.
func (l locator) choose(addr netip.Addr, ambiguous error) (netif.Place, error) {
	place, err := l.has.Choose(addr)
	if err == nil && !l.chosen[place.Interface.Name] {
		l.chosen[place.Interface.Name] = true
		l.log.Warn("chose one of several interfaces", "interface", place.Interface.Name, "reason", ambiguous, "fix", "set interface")
	}
	return place, err
}

// without returns the site of an address that has no link, for a reason.
func (l locator) without(v config.VIP, was site, reason error) site {
	text := reason.Error()
	if was.link != nil && was.link.Missing != nil && was.link.Missing.Error() == text {
		return was
	}
	if l.missing[text] == nil {
		l.missing[text] = link.NewMissing(v.Interface, cause.LostLink.Wrap(reason))
	}
	return site{l.missing[text], was.last}
}

// locateNew returns the site of an address that is new, or names another interface. With required, a missing
// interface is an error.
func (l locator) locateNew(v config.VIP, required bool) (site, error) {
	s, err := l.locate(v, site{})
	if err == nil && required && s.link.Missing != nil {
		_, err = l.has.Find(v.Addr(), v.Interface) // its error lists what the host has
	}
	if err != nil {
		return site{}, fmt.Errorf("vip %s: %w", v.Addr(), err)
	}
	return s, nil
}

// outside reports whether an address is in none of this host's subnets.
func (l locator) outside(v config.VIP) bool {
	_, err := l.has.Find(v.Addr(), "")
	return errors.Is(err, netif.ErrNoInterface)
}

// checkIdle returns an error if a plan leaves this host only addresses without an interface, and that is probably a
// mistake. sites are those of the new and the changed addresses.
func (l locator) checkIdle(p plan, sites map[netip.Addr]site) error {
	placed := func(v config.VIP) bool {
		s, planned := sites[v.Addr()]
		if !planned {
			s = l.slots[v.Addr()].wanted().site
		}
		return s.here()
	}
	if slices.ContainsFunc(p.cfg.VIPs, placed) || p.starting && len(p.cfg.Pools) > 0 {
		return nil
	}
	lost := slices.IndexFunc(l.cfg.VIPs, func(v config.VIP) bool { return v.Service == "" && placed(v) })
	for _, v := range p.cfg.VIPs {
		switch _, err := l.has.Find(v.Addr(), v.Interface); {
		case err == nil, v.Service != "":
		case lost >= 0:
			return fmt.Errorf("without %s, this host could serve no address; if that is intended, stop its agent: vip %s: %w", l.cfg.VIPs[lost].Addr(), v.Addr(), err)
		case p.starting && (!l.mayIdle || !l.outside(v)):
			return fmt.Errorf("vip %s: %w", v.Addr(), err)
		}
	}
	return nil
}

// findPools returns an error if a pool names an interface that does not exist, unless it did so before.
func (l locator) findPools(pools []config.Pool) error {
	for _, p := range pools {
		name := p.Template.Interface
		if name == "" || slices.ContainsFunc(l.cfg.Pools, func(o config.Pool) bool { return o.Name == p.Name && o.Template.Interface == name }) {
			continue
		}
		if _, err := l.has.Find(p.Addresses[0].First, name); err != nil {
			return fmt.Errorf("pool %s: %w", p.Name, err)
		}
	}
	return nil
}

// locateAsked returns the site of a new address from a pool. If its link cannot be opened, relocate tries again.
func (l locator) locateAsked(v config.VIP) site {
	s, err := l.locate(v, site{})
	if err != nil {
		l.relocateAfter(relocateRetry)
	}
	return s
}

// locateChanged returns the site of a changed address. It is another one only if the configuration names another
// interface, or changes bind.
func (l locator) locateChanged(c change) (site, error) {
	was := l.slots[c.to.Addr()].wanted().site
	if c.from.Interface != c.to.Interface || c.from.Unbound != c.to.Unbound {
		return l.locateNew(c.to, was.here() || !l.outside(c.to))
	}
	return was, nil
}

// logMissing logs each new reason for which addresses have no link, once for all of them.
func (l locator) logMissing() {
	for _, missing := range l.missing {
		n := 0
		for _, s := range l.slots {
			if p := s.wanted(); p != nil && p.link == missing {
				n++
			}
		}
		l.log.Warn("not eligible", "interface", missing.Name, "reason", missing.Missing, "addresses", n)
	}
}

// relocateAfter schedules relocate, unless it is scheduled.
func (a *agent) relocateAfter(d time.Duration) {
	if a.relocateDue == nil {
		a.relocateDue = time.After(d)
	}
}

// relocate finds the interface of each address again, after links or the host's own addresses have changed. A VIP
// never changes its link: it releases the address and is replaced, as in a reload.
func (a *agent) relocate() {
	a.relocateDue = nil
	a.pools.network = nil
	l, failed := a.newLocator()
	if failed == nil {
		failed = l.relocateAll()
	}
	a.locating.Record(failed)
	if failed != nil {
		a.relocateAfter(relocateRetry)
	}
}

func (l locator) relocateAll() (failed error) {
	arrived := map[*link.Link]int{}
	for _, s := range l.slots {
		p := s.wanted()
		if p == nil {
			continue
		}
		to, err := l.locate(p.cfg, p.site)
		if err != nil {
			failed = err
		}
		if to.link != p.link && to.link.Missing == nil {
			arrived[to.link]++
		}
		s.moveTo(to)
	}
	for on, n := range arrived {
		l.log.Info("found the interface", "interface", on.Name, "addresses", n)
	}
	l.logMissing()
	l.closeUnusedLinks()
	l.nameWitnesses()
	return failed
}

// forgetSubnets lets addresses without an interface take one with a wider subnet than they had, as a start would.
// That needs an operator's reload.
func (a *agent) forgetSubnets() {
	for _, s := range a.slots {
		if p := s.wanted(); p != nil && p.link.Missing != nil {
			p.last.Subnet = netip.Prefix{}
			s.moveTo(p.site)
			a.relocateAfter(relocateDelay)
		}
	}
}

// wanted returns what is to run in the slot: the next VIP, the present one, or nil for none.
func (s *slot) wanted() *placement {
	if s.ending {
		return s.next
	}
	return &placement{cfg: *s.vip.Config(), site: site{s.vip.Link(), s.last}}
}

// moveTo changes the site of the slot's wanted VIP. A move to another link needs a new VIP.
func (s *slot) moveTo(to site) {
	switch {
	case s.ending:
		s.next.site = to
	case to.link == s.vip.Link():
		s.last = to.last
	default:
		reason := to.link.Missing
		if reason == nil {
			reason = cause.LostLink.Errorf("its interface is now %s", to.link.Name)
		}
		s.end(reason)
		s.next = &placement{cfg: *s.vip.Config(), site: to}
	}
}
