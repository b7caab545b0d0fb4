package announcer

import (
	"cmp"
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/announcer/internal/frame"
	"github.com/consul-vip/consul-vip/announcer/internal/pace"
)

// filterMisses is how many tests in a row must be misses to show a source filter. On a link that loses a tenth of all probes,
// one test in a million finds a filter that is not there.
const filterMisses = 6

// sourceFilter knows whether the network drops ARP from 0.0.0.0, as the port security of hypervisors does. A probe to one MAC
// then needs a copy from this host's own address. Copies are not sent everywhere, because a host with proxy ARP answers them
// for an address that it does not have. Nor can they replace the probes: with arp_ignore = 2 or rp_filter, an owner may answer
// only the probes.
//
// The test is a probe for another host's own address. It is a miss if the host answers only the request that follows the
// probe. Silence changes nothing. The filter sits at this host's port, so one host's misses count for all.
//
// The zero value is ready to use. It is safe for concurrent use.
type sourceFilter struct {
	mu     sync.Mutex                 // guards all following fields
	paths  map[netip.Addr]*testedPath // by the other host's address
	found  time.Time                  // when filterMisses tests of one host had failed in a row; zero if no filter is known
	passed bool                       // some host has answered a test
	alone  bool                       // there is no host to test
	turn   int
}

// A testedPath is what the tests of one host have shown.
type testedPath struct {
	host   Host
	probed time.Time // when the oldest test without a result was sent; zero if there is none
	misses int       // how many tests in a row were misses
	passed bool      // the host has answered a test
}

// probed records that a test was sent to a host. An earlier test that is still open keeps its time. Otherwise two callers
// could replace each other's tests for ever, each just before the answer arrives.
func (f *sourceFilter) probed(h Host, at time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.paths == nil {
		f.paths = map[netip.Addr]*testedPath{}
	}
	if f.paths[h.Addr] == nil {
		f.paths[h.Addr] = new(testedPath)
	}
	p := f.paths[h.Addr]
	p.host = h
	p.probed = cmp.Or(p.probed, at)
}

// answered records an answer to a probe for addr.
func (f *sourceFilter) answered(addr netip.Addr, from net.HardwareAddr) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if p := f.paths[addr]; p != nil && p.host.Has(from) {
		p.probed = time.Time{}
		p.misses = 0
		p.passed = true
		f.passed = true
		f.reconsider()
	}
}

// flushed records that the host at addr has answered a request that was sent at asked. An open test that preceded the request
// becomes a miss. It returns whether a test is still open, and the number of misses in a row.
func (f *sourceFilter) flushed(addr netip.Addr, asked time.Time) (open bool, misses int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	p := f.paths[addr]
	if p == nil {
		return false, 0
	}
	if !p.probed.IsZero() && !asked.Before(p.probed) {
		p.probed = time.Time{}
		p.misses++
		if p.misses >= filterMisses && f.found.IsZero() {
			f.found = time.Now()
		}
	}
	return !p.probed.IsZero(), p.misses
}

// reconsider forgets that a filter was found, unless some path still has filterMisses misses. f.mu is locked.
func (f *sourceFilter) reconsider() {
	for _, p := range f.paths {
		if p.misses >= filterMisses {
			return
		}
	}
	f.found = time.Time{}
}

// next returns the member whose turn it is to be tested. Each wire begins at another offset, so that the hosts of a large
// cluster do not all test the same member. next forgets the hosts that have left, but a filter that their tests have found is
// forgotten only at the next answer.
func (f *sourceFilter) next(members []Host, offset int) (h Host, ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.alone = len(members) == 0
	if f.alone {
		return h, false
	}
	maps.DeleteFunc(f.paths, func(addr netip.Addr, _ *testedPath) bool {
		return !slices.ContainsFunc(members, func(m Host) bool { return m.Addr == addr })
	})
	f.turn++
	return members[(offset+f.turn)%len(members)], true
}

// drops reports whether a filter was found.
func (f *sourceFilter) drops() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return !f.found.IsZero()
}

// mayDrop reports whether a filter was found, or is not ruled out yet because no host has answered a test. Without a host to
// test, no filter is assumed.
func (f *sourceFilter) mayDrop() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return !f.found.IsZero() || !f.passed && !f.alone
}

// reaches reports whether a probe that was sent to a host at a time is known to arrive, itself or as a copy.
func (f *sourceFilter) reaches(addr netip.Addr, sent time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.found.IsZero() {
		return !sent.Before(f.found)
	}
	return f.paths[addr] != nil && f.paths[addr].passed
}

// TrySourceFilter tests whether the network drops probes for their sender address; see [Options.Source]. hosts must be hosts
// that answer probes. Each call tests the next of them, and reports whether that host has answered. Without a filter it takes
// one or two frames. Call it now and then, because a filter may be added at any time.
//
// It does nothing for IPv6, where a probe for a host's own address would disable that address while it is tentative.
func (w *Wire) TrySourceFilter(ctx context.Context, hosts []Host) (answered bool) {
	h, ok := w.sender.filter.next(hosts, int(w.own.mac()[frame.MACLen-1]))
	return ok && w.neighbors.tryFilter(ctx, h)
}

// tryFilter tests one host until it answers a probe, a filter is found, or the host is silent.
func (ns *neighbors) tryFilter(ctx context.Context, h Host) (answered bool) {
	source := ns.sender.source(h.Addr)
	filter := &ns.sender.filter
	if ns.family != IPv4 || !h.Addr.Is4() || !source.IsValid() {
		return false
	}
	n := ns.of(h, source)
	if !n.hasItsAddress() && !ns.askAndWait(ctx, n) {
		return false
	}
	for ns.sender.sendOne(ctx, pace.ProbeClass, ns.filterTest(n)) == nil && sleep(ctx, minRound) == nil {
		if open, _ := filter.flushed(h.Addr, n.lastReply().flushed); open && !ns.askAndWait(ctx, n) {
			return false
		}
		if _, misses := filter.flushed(h.Addr, n.lastReply().flushed); misses == 0 || filter.drops() {
			return true
		}
	}
	return false
}

// askAndWait sends a request to a host, and reports whether it is answered.
func (ns *neighbors) askAndWait(ctx context.Context, n *neighbor) bool {
	r, err := ns.requestAtLeisure(ctx, n)
	return err == nil && sleepUntil(ctx, r.at.Add(maxAnswer), r.heard) == nil && r.answered()
}

// requestAtLeisure sends a request with a low priority, so that under a budget proofs and host checks go first.
func (ns *neighbors) requestAtLeisure(ctx context.Context, n *neighbor) (*neighborRequest, error) {
	return ns.reserveAndRequest(ctx, pace.ProbeClass, n, normalRank)
}

// filterTest encodes a probe for the own address of a host that has answered.
//
// The probe must stay unicast: dhcpcd takes a broadcast probe for a conflict, and drops its address. systemd-networkd can do
// so even for a unicast probe; see docs/internals/rare-moves.md#a-host-loses-its-own-address.
func (ns *neighbors) filterTest(n *neighbor) encoder {
	return func(own net.HardwareAddr) frame.Frame {
		h := n.host
		if len(h.MACs) == 0 {
			h.MACs = []net.HardwareAddr{n.lastReply().mac}
		}
		ns.sender.filter.probed(h, time.Now())
		return ns.sender.protocol.NonceProbe(h.MACs[0], own, h.Addr, Nonce{})
	}
}

// hasItsAddress reports whether the host has just answered. Only then may it be tested: a host that still probes for its own
// address would see a duplicate (RFC 5227, section 2.1.1).
func (n *neighbor) hasItsAddress() bool { return time.Since(n.lastSeen()) < maxAnswer }
