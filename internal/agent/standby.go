package agent

import (
	"context"
	"net/netip"
	"slices"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/agent/hook"
)

// standBy runs the standby hooks of a start. Such a hook may stop a service, and one service may be behind several addresses. So
// none runs if the host has any of them.
//
// An address gets the event only if its absence shows that another host should serve it. With bind = false the kernel does not
// tell, and an address without an interface here may be meant for other hosts.
func (a *agent) standBy(found prepared) {
	if len(found.foreign) > 0 || a.inheritsAddress() {
		return
	}
	var events []hook.Event
	for _, v := range a.cfg.VIPs {
		if on := found.sites[v.Addr()].link; !v.Unbound && on.Missing == nil {
			events = append(events, hook.Event{Kind: config.HookStandby, Address: v.Addr(), Interface: on.Name, Node: a.member.Node(), Reason: "started"})
		}
	}
	a.hooks.StandBy(events)
}

// inheritsAddress reports whether the previous process has left a configured address on this host. Other leftovers may be those of a
// second agent. Only the saved state of a planned restart shows an address with bind = false.
func (a *agent) inheritsAddress() bool {
	for place := range a.adoption.leftovers {
		if addr := place.Prefix.Addr(); a.cfg.HasVIP(addr) || a.cfg.PoolOf(addr) != nil {
			return true
		}
	}
	return slices.ContainsFunc(a.cache.previous(context.Background(), 0).Left, func(addr netip.Addr) bool {
		pool := a.cfg.PoolOf(addr)
		return pool != nil && pool.Template.Unbound || slices.ContainsFunc(a.cfg.VIPs, func(v config.VIP) bool { return v.Unbound && v.Addr() == addr })
	})
}
