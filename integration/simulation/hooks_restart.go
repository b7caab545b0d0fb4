package simulation

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/consul-vip/consul-vip/config"
)

// An earlierEvent is the last event of an address's ownership that the hooks of a host's earlier processes were told.
type earlierEvent struct {
	event   config.HookEvent
	planned bool   // its process has ended for a restart
	excuse  string // why the next event need not pair with it; empty: it must
}

// adopt notes what the hooks of the host's previous processes were told. Call it with the cluster's mutex held.
func (d *diary) adopt(from *process) {
	from.diary.mu.Lock()
	defer from.diary.mu.Unlock()
	for addr, e := range from.diary.earlier {
		static := func(v config.VIP) bool { return v.Service == "" && v.Addr().String() == addr }
		e.excuse = cmp.Or(e.excuse, from.excuseForHooks(addr))
		if e.excuse == "" && !slices.ContainsFunc(from.host.cluster.base.VIPs, static) {
			e.excuse = hooksOfPool
		}
		d.earlier[addr] = e
	}
	for addr, event := range from.diary.last {
		d.earlier[addr] = earlierEvent{event, from.restarts, from.excuseForHooks(addr)}
	}
}

// excuseForHooks returns why the next process may not know what this one has told the hooks of an address, or nothing.
func (p *process) excuseForHooks(addr string) string {
	switch h := p.host; {
	case p.killed, h.booted > p.began:
		return hooksOfKilled
	case p.hindered, p.hurried, h.drive.first != nil && !h.drive.current:
		return hooksUnrecorded
	case p.foresaw != h.config && !h.config.Hooks[0].Concerns(config.HookReleased, netip.MustParseAddr(addr)):
		return hookRemovedUnseen
	}
	return ""
}

// excused reports whether the last event of an address need not have a pair, and counts that. Call it with the mutex held.
func (d *diary) excused(addr string) bool {
	name := d.earlier[addr].excuse
	return d.p.host.cluster.excusedBy(name, netip.MustParseAddr(addr), name != "" && d.last[addr] == "")
}

// knows reports whether the hooks know that this host has an address, or that it has not.
func (d *diary) knows(addr netip.Addr, has bool) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	name := addr.String()
	switch earlier := d.earlier[name]; {
	case d.last[name] != "":
		return has == (d.last[name] == config.HookAcquired)
	case has: // after a crash, acquired must run again
		return earlier.event == config.HookAcquired && (earlier.planned || earlier.excuse == "")
	default:
		return earlier.event != config.HookAcquired || d.excused(name)
	}
}
