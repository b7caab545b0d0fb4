package simulation

import (
	"net/netip"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/config"
)

// chronicle is what has really happened to each address, for the judge of history. The network's mutex guards it.
type chronicle struct {
	periods map[netip.Addr][]period
	faults  map[netip.Addr]loneFault // that is under way, until the address is bound anew
	unseen  map[netip.Addr]bool      // a host has had bind = false for it, so that no kernel has shown its owner
}

// A loneFault is a simple fault that came alone. The zero value is none.
type loneFault struct {
	kind  string
	began time.Duration
}

// period is a time in which the same hosts have an address. It lasts until the next one begins.
type period struct {
	since     time.Duration
	bound     []string  // the hosts whose agents have bound it
	answering []string  // those of them that the client hears
	foreign   []string  // the hosts on which another program has bound it
	fault     loneFault // that began it
}

func (p period) sameHosts(o period) bool {
	return slices.Equal(p.bound, o.bound) && slices.Equal(p.answering, o.answering) && slices.Equal(p.foreign, o.foreign)
}

// note begins a period if an address has other hosts than before.
func (c *chronicle) note(n *network, addr netip.Addr) {
	if c == nil {
		return
	}
	p := period{since: n.log.elapsed()}
	for _, k := range slices.Concat(n.kernels, n.elsewhere) {
		switch a := k.addresses[addr]; {
		case a == nil:
		case !a.ours:
			p.foreign = append(p.foreign, k.name)
		default:
			p.bound = append(p.bound, k.name)
			if k.answers(addr) {
				p.answering = append(p.answering, k.name)
			}
		}
	}
	all := c.periods[addr]
	if last := len(all) - 1; last >= 0 && all[last].sameHosts(p) {
		return
	}
	p.fault = c.faults[addr]
	if len(all) == 0 || len(p.bound) > len(all[len(all)-1].bound) {
		delete(c.faults, addr)
	}
	c.periods[addr] = append(all, p)
}

// withChronicle makes the cluster judge its history at the end.
func (c *cluster) withChronicle() *cluster {
	c.net.client.chronicle = &chronicle{periods: map[netip.Addr][]period{}, faults: map[netip.Addr]loneFault{}, unseen: map[netip.Addr]bool{}}
	return c
}

// attribute puts the next move of each address down to a fault that comes alone, unless a back-off may cause it.
func (c *cluster) attribute(f fault) {
	for _, addr := range c.addrs {
		if chronicle := c.net.client.chronicle; chronicle != nil && causesOf[f.kind.name] != nil && !c.recovering(addr) {
			c.locked(func() { chronicle.faults[addr] = loneFault{f.kind.name, c.log.elapsed()} })
		}
	}
}

// endFault ends that.
func (c *chronicle) endFault() {
	if c != nil {
		clear(c.faults)
	}
}

// noteConfig notes the addresses that a host does not bind.
func (c *chronicle) noteConfig(cfg *config.Config) {
	for _, v := range cfg.VIPs {
		if c != nil && v.Unbound {
			c.unseen[v.Addr()] = true
		}
	}
}
