package agent

import (
	"errors"
	"fmt"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/hostwatch"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/link"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/vip"
	"github.com/consul-vip/consul-vip/config"
)

// linkFor returns the link that v belongs on, and opens it if necessary.
func (a *agent) linkFor(v config.VIP, has Interfaces) (*link.Link, error) {
	if v.Unbound {
		return a.noLink, nil
	}
	ifi, err := has.Find(v.Addr(), v.Interface)
	if err != nil {
		return nil, fmt.Errorf("vip %s: %w", v.Addr(), err)
	}
	l, opened, err := a.links.Open(ifi, v.Addr())
	if err != nil {
		return nil, fmt.Errorf("vip %s: %w", v.Addr(), err)
	}
	if opened {
		a.onLinksChanged(l)
	}
	return l, nil
}

// onLinksChanged passes the state of links to their locks, to the other members and to the host checks. A
// record must name the current MAC.
func (a *agent) onLinksChanged(changed ...*link.Link) {
	for _, l := range changed {
		for _, v := range a.vipsOn(l) {
			v.Update()
		}
		a.keeper.Describe(a.links.Describe())
		a.hosts.Invalidate()
	}
}

// updateLocks updates the lock of every VIP.
func (a *agent) updateLocks() {
	for _, s := range a.slots {
		s.vip.Update()
	}
}

// watched yields the addresses for the host checks.
func (a *agent) watched(yield func(hostwatch.Address) bool) {
	for _, s := range a.slots {
		if !yield(hostwatch.Address{Config: s.vip.Config(), Link: s.vip.Link(), Eligible: s.vip.Ineligible() == nil}) {
			return
		}
	}
}

// onVerdicts passes the results of the host checks to the VIPs.
func (a *agent) onVerdicts(verdicts hostwatch.Verdicts) {
	for _, l := range verdicts.HeardOn {
		for _, v := range a.vipsOn(l) {
			v.OnHostHeard()
		}
	}
	for addr, dead := range verdicts.Dead {
		a.slots[addr].vip.SetDead(dead)
	}
}

func (a *agent) vipsOn(l *link.Link) (vips []*vip.VIP) {
	for _, s := range a.slots {
		if s.vip.Link() == l {
			vips = append(vips, s.vip)
		}
	}
	return vips
}

// onFailed returns the failure of a background goroutine, which ends the process. An interface may be
// deleted as soon as the configuration does not name it any more, although its addresses are still leaving.
func (a *agent) onFailed(err error) error {
	var failed *link.Error
	if !errors.As(err, &failed) || !errors.Is(err, announcer.ErrInterfaceGone) {
		return err
	}
	for _, s := range a.slots {
		if (s.vip.Link() == failed.Link && !s.ending) || (s.next != nil && s.next.link == failed.Link) {
			return err
		}
	}
	return nil
}

// linkAfterChange returns the link of a changed VIP. It is another one only if the
// configuration names another interface, or changes bind.
func (a *agent) linkAfterChange(c change, has Interfaces) (*link.Link, error) {
	if c.from.Interface != c.to.Interface || c.from.Unbound != c.to.Unbound {
		return a.linkFor(c.to, has)
	}
	s := a.slots[c.to.Addr()]
	if s.next != nil {
		return s.next.link, nil
	}
	return s.vip.Link(), nil
}

// closeUnusedLinks closes the links that no slot uses.
func (a *agent) closeUnusedLinks() {
	for _, l := range a.links.All() {
		a.closeIfUnused(l)
	}
}

// closeIfUnused closes l if no slot uses it.
func (a *agent) closeIfUnused(l *link.Link) {
	for _, s := range a.slots {
		if s.vip.Link() == l || (s.next != nil && s.next.link == l) {
			return
		}
	}
	if !l.Closed() {
		a.links.Close(l)
		a.keeper.Describe(a.links.Describe())
	}
}
