package simulation

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

// network is the segment, the kernels on it, the strangers and the client.
type network struct {
	log  *journal
	sent occasions[*frame]
	slow atomic.Pointer[availability.Slowness]
	// longestLifetime is how long a kernel may have an address that no process refreshes.
	longestLifetime time.Duration
	sessionTTL      time.Duration
	needs           *needs

	mu         sync.Mutex // guards all following fields and everything in them
	rand       *rand.Rand
	segment    *segment
	layout     layout
	kernels    []*kernel
	elsewhere  []*kernel // of the members on other segments
	gateway    *gateway  // nil: there is none, or it is one of the hosts
	router     ownAddrs  // the next hop of every host's default routes; zero: none
	strangers  map[netip.Addr]*stranger
	silences   silences
	firewalls  map[mac]*firewall
	firewalled bool // all stations have one for as long as the cluster exists
	client     *client
	ports      ports
	sights     map[[2]*kernel]sight // by observer and host
	grants     []*grant
}

func newNetwork(log *journal, seed uint64) *network {
	n := &network{log: log, rand: rand.New(rand.NewPCG(seed, 1)), strangers: map[netip.Addr]*stranger{}, firewalls: map[mac]*firewall{}, sights: map[[2]*kernel]sight{}}
	n.slow.Store(&availability.Slowness{})
	n.segment = newSegment(n)
	n.silences = newSilences()
	n.client = newClient(n)
	n.needs = newNeeds(log)
	return n
}

// drawSegment draws what the segment is like for as long as the cluster exists.
func (n *network) drawSegment(draw *rand.Rand) {
	switch draw.IntN(4) {
	case 0: // there is no router
	case 1:
		n.router = n.kernels[0].own
	default:
		n.gateway, n.router = newGateway(n), gatewayAddrs
	}
	n.firewalled = draw.IntN(5) == 0
	if n.firewalled {
		for _, s := range n.segment.stations {
			n.setFirewall(s.address(), n.drawFirewall(draw))
		}
	}
	n.log.add(sourceWire, "%g of all frames are lost, the router is %v", n.segment.noise, n.router.v4)
}

// chatter sends frames of stations that have nothing to do with the cluster. Without them, the survivor of two hosts
// could not tell that it is still on the segment.
func (n *network) chatter() {
	n.mu.Lock()
	defer n.mu.Unlock()
	from, other := mac{2, 0, 0, 0, 0xff, 4}, newOwnAddrs(253)
	for _, addr := range []netip.Addr{other.v4, other.v6} {
		n.segment.transmit(probe(from, addr))
	}
	if n.segment.suppression.dropsBroadcastProbes() {
		n.segment.transmit(newARP(from, everybody, opRequest, other.v4, newOwnAddrs(254).v4))
	}
}

// checkSender checks what a host says that it is: a host asks for another one from an
// address of its own. A probe for the address of a host would look like a duplicate of
// that (RFC 5227, section 2.4; RFC 4862, section 5.4.3). Only the test for a source filter is one, with IPv4 and to one MAC.
func (n *network) checkSender(k *kernel, f *frame) {
	if f.isPing() {
		n.checkPing(k, f)
	}
	switch {
	case f.probes() && n.isOwn(f.target) && (f.target.Is6() || f.to.isGroup()):
		n.client.violated("%s probes for %s, which is the own address of a machine", k.name, f.target)
	case n.isOwn(f.sender) && (!k.owns(f.sender) || f.senderMAC != k.mac):
		n.client.violated("%s sends as %s at %s, which it is not", k.name, f.sender, f.senderMAC)
	}
}

// isOwn reports whether a machine has an address as its own.
func (n *network) isOwn(addr netip.Addr) bool {
	return gatewayAddrs.has(addr) || slices.ContainsFunc(n.kernels, func(k *kernel) bool { return k.owns(addr) })
}

// between draws a duration. Call it with the mutex held.
func (n *network) between(low, high time.Duration) time.Duration {
	return low + time.Duration(n.rand.Int64N(int64(high-low)+1))
}

// chance is true with this probability. Call it with the mutex held.
func (n *network) chance(probability float64) bool {
	return probability > 0 && n.rand.Float64() < probability
}
