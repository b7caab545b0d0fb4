package simulation

import (
	"net/netip"
	"slices"
	"time"
)

// chronicle is what has really happened to each address, for the judge of history. The network's mutex guards it.
type chronicle struct {
	periods map[netip.Addr][]period
	moved   map[netip.Addr]*fault // the last one under which an address was bound
	alone   func() (*fault, int)  // the one that is under way and its round, if no other one is felt
}

// period is a time in which the same hosts have an address. It lasts until the next one begins.
type period struct {
	since     time.Duration
	bound     []string // the hosts whose agents have bound it
	answering []string // those of them that the client hears
	fault     string   // the kind of the fault that began it, if that came alone and had not moved the address yet
	round     int      // of that fault
}

// note begins a period if an address has other hosts than before.
func (c *chronicle) note(n *network, addr netip.Addr) {
	if c == nil {
		return
	}
	p := period{since: n.log.elapsed()}
	for _, k := range n.kernels {
		if a := k.addresses[addr]; a != nil && a.ours {
			p.bound = append(p.bound, k.name)
			if k.answers(addr) {
				p.answering = append(p.answering, k.name)
			}
		}
	}
	all := c.periods[addr]
	if last := len(all) - 1; last >= 0 && slices.Equal(all[last].bound, p.bound) && slices.Equal(all[last].answering, p.answering) {
		return
	}
	if f, round := c.alone(); f != nil && causesOf[f.kind.name] != nil && c.moved[addr] != f {
		p.fault, p.round = f.kind.name, round
		if len(all) == 0 || len(p.bound) > len(all[len(all)-1].bound) {
			c.moved[addr] = f
		}
	}
	c.periods[addr] = append(all, p)
}

// withChronicle makes the cluster judge its history at the end.
func (c *cluster) withChronicle() *cluster {
	c.net.client.chronicle = &chronicle{periods: map[netip.Addr][]period{}, moved: map[netip.Addr]*fault{}, alone: c.loneFault}
	return c
}

// loneFault returns the fault that is under way if nothing else misleads the agents or delays what they learn, or nil.
func (c *cluster) loneFault() (f *fault, round int) {
	hindered := c.nuisances.consulDelay() > 0 || c.nuisances.has(deadMember) || c.net.segment.noise > 0 || c.base.MaxARPRate > 0
	if hindered || !c.alone.Load() { // it is set after the round has been added
		return nil, 0
	}
	round = len(c.rounds) - 1
	return &c.rounds[round][0], round
}
