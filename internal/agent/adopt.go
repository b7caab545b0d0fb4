package agent

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/agent/hook"
	"github.com/consul-vip/consul-vip/internal/agent/saved"
	"github.com/consul-vip/consul-vip/internal/agent/vip"
	"github.com/consul-vip/consul-vip/internal/report/history"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

// Place is where the kernel has an address.
type Place struct {
	Index  int // of the interface
	Prefix netip.Prefix
}

// A Leftover is an address in the kernel that has the agents' tag: see [netif.Leftover].
type Leftover struct {
	Address  vip.Address
	Lifetime time.Duration
}

// adoption tracks what the previous process has left, from the start until each of its addresses has a VIP or is gone. The
// loop owns it.
type adoption struct {
	open      bool
	known     <-chan struct{} // closes when its locks are known; nil afterwards
	leftovers map[Place]*vip.Leftover
	restored  chan struct{}       // see [vip.Leftover]
	started   map[netip.Addr]bool // it has had a VIP
}

// beginAdoption looks for addresses of a previous process, and has the member adopt its session if there may be any.
func (a *agent) beginAdoption(cfg *config.Config) error {
	began := a.member.Now()
	found, err := a.machine.Host.Leftovers()
	if err != nil {
		return fmt.Errorf("looking for addresses of a previous process: %w", err)
	}
	unbound := slices.ContainsFunc(cfg.VIPs, func(v config.VIP) bool { return v.Unbound }) ||
		slices.ContainsFunc(cfg.Pools, func(p config.Pool) bool { return p.Template.Unbound })
	if len(found) == 0 && !unbound {
		return nil
	}
	a.adoption = adoption{open: true, leftovers: map[Place]*vip.Leftover{}, restored: make(chan struct{}), started: map[netip.Addr]bool{}}
	bound := map[string]bool{}
	for place, l := range found {
		a.adoption.leftovers[place] = &vip.Leftover{Address: l.Address, Until: began + l.Lifetime, Now: a.member.Now, Recalled: a.adoption.restored}
		bound[place.Prefix.Addr().String()] = true
	}
	a.member.Adopt(func(name string, r leasestate.Record) bool { return bound[name] || r.Unbound })
	_, a.adoption.known = a.member.Legacy()
	return nil
}

// after disables c until each address of the previous process is adopted or removed.
func (ad *adoption) after(c <-chan Restart) <-chan Restart {
	if ad.open {
		return nil
	}
	return c
}

// leftover returns the address that the previous process has left just where it belongs, or nil.
func (ad *adoption) leftover(cfg config.VIP, s site) *vip.Leftover {
	if cfg.Unbound || s.link.Missing != nil || ad.started[cfg.Addr()] {
		return nil
	}
	return ad.leftovers[Place{s.link.Index, cfg.Prefix}]
}

// inherit passes to the first VIP of an address what the previous process has left of it.
func (a *agent) inherit(v *vip.VIP, p placement) {
	if ad := &a.adoption; ad.open && !ad.started[p.cfg.Addr()] {
		v.Inherit(a.member.Legacy, a.planned, ad.leftover(p.cfg, p.site))
		ad.started[p.cfg.Addr()] = true
	}
}

// restoreLeftovers tells the VIPs what the saved state says about the addresses of the previous process.
func (a *agent) restoreLeftovers(s *saved.State, now saved.Boot) {
	if len(a.adoption.leftovers) == 0 {
		return
	}
	refused := s.CannotKeep(now)
	if refused != nil {
		a.log.Warn("not keeping the addresses of the previous process", "reason", refused)
	}
	for _, l := range a.adoption.leftovers {
		l.MayKeep = refused == nil
	}
	close(a.adoption.restored)
}

// finishAdoption removes the addresses of the previous process that have no VIP. Only its locks or its file tell which they
// are, because all agents share the tag. With pools it waits for a poll, since only that starts their VIPs.
func (a *agent) finishAdoption(polled bool) {
	ad := &a.adoption
	if !ad.open || ad.known != nil || (len(a.cfg.Pools) > 0 && !polled) {
		return
	}
	previous, _ := a.member.Legacy()
	own := map[netip.Addr]bool{}
	for name := range previous.Locks {
		if addr, err := netip.ParseAddr(name); err == nil {
			own[addr] = true
		}
	}
	for place, l := range ad.leftovers {
		if addr := place.Prefix.Addr(); (own[addr] || a.planned(addr)) && !ad.started[addr] {
			own[addr] = true
			a.removeLeftover(addr, l)
		}
	}
	for addr := range own {
		if !ad.started[addr] && a.planned(addr) {
			a.env.Recorder.Left(history.Departure{Addr: addr, Reason: errRemoved})
			a.hooks.Post(hook.Event{Kind: config.HookReleased, Address: addr, Node: a.member.Node(), Reason: errRemoved.Error()})
		}
	}
	a.member.Settle()
	*ad = adoption{}
}

func (a *agent) removeLeftover(addr netip.Addr, l *vip.Leftover) {
	if err := l.Address.Unbind(); err != nil {
		a.log.Error("could not unbind the address, its lifetime ends", "vip", addr, "error", err)
		return
	}
	a.log.Warn("removed an address left by a previous process", "vip", addr)
}
