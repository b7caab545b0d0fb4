package agent

import (
	"context"
	"net/netip"
	"slices"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/agent/hook"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// standBy runs the standby hooks of a start. Such a hook may stop a service, and one service may be behind several addresses. So
// none runs if the host has any of them.
//
// Only its lock shows whether the host has an address with bind = false. If one is configured, the hooks wait for Consul. The saved
// keys will not do, because they may be from before a power loss.
func (a *agent) standBy(found prepared) {
	events := standbyEvents(a.cfg, found)
	if len(events) == 0 || len(found.foreign) > 0 || a.adoption.foundAny(a.cfg) {
		return
	}
	post := func() {
		for i := range events {
			events[i].Node = a.member.Node()
		}
		a.hooks.StandBy(events)
	}
	if !a.cfg.AnyUnbound() {
		post()
		return
	}
	cfg := a.cfg
	a.background.run(func(ctx context.Context) {
		if keys := a.cache.awaitConsul(ctx); keys != nil && !holdsUnbound(keys, a.member.Node(), cfg) {
			post()
		}
	})
}

// standbyEvents returns an event for each address whose absence shows that another host should serve it. With bind = false the
// kernel does not tell, and an address without an interface here may be meant for other hosts.
func standbyEvents(cfg *config.Config, found prepared) (events []hook.Event) {
	for _, v := range cfg.VIPs {
		if on := found.sites[v.Addr()].link; !v.Unbound && on.Missing == nil {
			events = append(events, hook.Event{Kind: config.HookStandby, Address: v.Addr(), Interface: on.Name, Reason: "started"})
		}
	}
	return events
}

// holdsUnbound reports whether a node has the lock of an address with bind = false.
func holdsUnbound(keys *kv.State, node string, cfg *config.Config) bool {
	for name := range keys.Locks {
		addr, err := netip.ParseAddr(name)
		if _, owner := keys.Owner(name); err == nil && owner == node && isUnbound(cfg, addr) {
			return true
		}
	}
	return false
}

// isUnbound reports whether an address has bind = false, in its vip block or in its pool.
func isUnbound(cfg *config.Config, addr netip.Addr) bool {
	if pool := cfg.PoolOf(addr); pool != nil {
		return pool.Template.Unbound
	}
	return slices.ContainsFunc(cfg.VIPs, func(v config.VIP) bool { return v.Unbound && v.Addr() == addr })
}
