package simulation

import (
	"bytes"
	"slices"

	"github.com/consul-vip/consul-vip/internal/testkit/simconsul"
)

// A host sends its signals to the hosts in its keys, and to all. Behind a switch that drops the latter, it cannot ask
// a host that its keys lack. Call the functions of this file with the network's mutex held.

// noteKnown notes what a change of a host's member key says about who knows whom.
func (c *cluster) noteKnown(h *host, change simconsul.Change) {
	h.keyDeleted = 0
	switch p := h.latest.Load(); {
	case change.New == nil:
		h.keyDeleted = c.log.elapsed()
	case change.New.Session != "" && p != nil:
		p.recalled.Store(nil)
	}
}

// excuseForgotten grants an excuse to two owners, if the one that has just bound the address could not ask the other one.
func (c *cluster) excuseForgotten(o *overlap) {
	failsOver := slices.Contains(c.addrs, o.addr) && c.vipOf(o.addr).FailoverOnOutage
	if c.net.segment.suppression != dropsProbes || len(o.owners) != 2 || !failsOver {
		return
	}
	for i, k := range o.owners {
		a, p, other := k.addresses[o.addr], c.named(k.name).latest.Load(), c.named(o.owners[1-i].name)
		if a != nil && a.added == o.since && p != nil && (c.fileLacks(p, other) || p.cameAfterKeyOf(other)) {
			c.net.grant(forgottenHost, grant{host: k.name, addr: o.addr})()
		}
	}
}

// fileLacks reports whether a process goes by a saved state without a host's member key.
func (c *cluster) fileLacks(p *process, h *host) bool {
	file := p.recalled.Load()
	return file != nil && !bytes.Contains(*file, []byte(c.keys.Member(h.name)))
}

// cameAfterKeyOf reports whether a host has had no member key since a process began, which has registered with Consul.
func (p *process) cameAfterKeyOf(h *host) bool {
	return p.recalled.Load() == nil && h.keyDeleted != 0 && h.keyDeleted <= p.began
}
