package announcer

import (
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// neighbors are the hosts that this Wire has asked. A host whose MACs change is another one, and
// replaces those with the same address that nobody asks any more: the interfaces of a host may come and
// go with its containers. The zero value is ready to use. It is safe for concurrent use.
type neighbors struct {
	mu     sync.RWMutex // guards all following fields
	byAddr map[neighborAddr][]*neighbor
	macs   map[netip.Addr]net.HardwareAddr // by which each address was answered last
}

// neighborAddr holds the addresses of an answer.
type neighborAddr struct{ sender, target netip.Addr }

// of returns the neighbor for a host, asked from source.
func (ns *neighbors) of(h Host, source netip.Addr) *neighbor {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	key := neighborAddr{h.Addr.Unmap(), source.Unmap()}
	for _, n := range ns.byAddr[key] {
		if sameMACs(n.host.MACs, h.MACs) {
			return n
		}
	}
	now := time.Now()
	n := &neighbor{host: Host{Addr: key.sender, MACs: h.MACs}, source: key.target, since: now}
	if ns.byAddr == nil {
		ns.byAddr = map[neighborAddr][]*neighbor{}
		ns.macs = map[netip.Addr]net.HardwareAddr{}
	}
	ns.byAddr[key] = append(slices.DeleteFunc(ns.byAddr[key], func(o *neighbor) bool { return o.unused(now) }), n)
	return n
}

func sameMACs(a, b []net.HardwareAddr) bool {
	return slices.EqualFunc(a, b, slices.Equal)
}

// lastMAC returns the MAC that answered last for addr, or nil if none ever has.
func (ns *neighbors) lastMAC(addr netip.Addr) net.HardwareAddr {
	ns.mu.RLock()
	defer ns.mu.RUnlock()
	return ns.macs[addr.Unmap()]
}

// at returns the neighbors that an answer with these addresses may come from.
func (ns *neighbors) at(a neighborAddr) []*neighbor {
	ns.mu.RLock()
	defer ns.mu.RUnlock()
	return slices.Clone(ns.byAddr[a])
}

// answer delivers a reply.
func (ns *neighbors) answer(a neighborAddr, mac net.HardwareAddr, at time.Time) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	for _, n := range ns.byAddr[a] {
		if n.accepts(mac) {
			ns.macs[a.sender] = mac
		}
		n.answer(mac, at)
	}
}

// deliverToNeighbors delivers a message that answers an echo. Only a reply to an address
// of this host does: it proves that the host has heard it.
func (w *Wire) deliverToNeighbors(m message) {
	switch m.verdict {
	case VerdictClaim, VerdictOtherAddress, VerdictStale:
		if a, ok := m.answer(); ok {
			w.neighbors.answer(a, m.mac, m.received)
		}
	}
}
