package announcer

import (
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/announcer/internal/frame"
	"github.com/consul-vip/consul-vip/announcer/internal/socket"
	"github.com/consul-vip/consul-vip/internal/lib/failurelog"
)

// A Claim is a frame in which another station says that an address is its own.
type Claim struct {
	Addr     netip.Addr
	MAC      net.HardwareAddr // the claiming station's MAC, which is never one of this host's
	Received time.Time        // by the kernel; on the monotonic clock

	// Indirect says that the frame answers a probe, which a switch may do in the name of MAC (RFC 9161). With IPv6 an
	// announcement looks the same, and is Indirect too. The answer to [Wire.Request] is never Indirect.
	Indirect bool
}

// A Listener receives the claims of one address. Create it with [Wire.Listen] and
// close it after use. It is safe for concurrent use.
type Listener struct {
	all   *subscribers[*Listener]
	addr  netip.Addr
	since time.Time // earlier claims are ignored; set before the reader sees the Listener, then constant

	claims   chan Claim  // holds the latest claim; only the reader sends
	callback func(Claim) // if it is set, it gets every claim, and the channel gets none
}

// Claims returns the channel of claims. It holds one claim, and a newer claim replaces an unread one. It is never closed.
func (l *Listener) Claims() <-chan Claim { return l.claims }

// Close ends the subscription. The channel may still hold a claim from before. It
// may be called more than once.
func (l *Listener) Close() { l.all.remove(l.addr, l) }

func (l *Listener) deliver(c Claim) {
	if l.callback != nil {
		l.callback(c)
	} else {
		sendLatest(l.claims, c)
	}
}

// sendLatest puts v into c, and drops the oldest value if c is full. It never blocks, if no other goroutine sends.
func sendLatest[T any](c chan T, v T) {
	if len(c) == cap(c) {
		select {
		case <-c:
		default:
		}
	}
	c <- v
}

// A probeListener is a Handover or a SignalListener. The reader calls its methods.
type probeListener interface {
	recordProbe(message)
	recordClaim(from net.HardwareAddr)
}

// probeListeners delivers the probes for each address. It is safe for concurrent use.
type probeListeners struct {
	own      *ownMACs
	groups   *socket.Groups // the multicast groups to which IPv6 probes go; nil if there are none to join
	failures *failurelog.Log
	byAddr   subscribers[probeListener]
}

func (ls *probeListeners) subscribe(addr netip.Addr, l probeListener) {
	ls.byAddr.add(addr, l, nil)
	if ls.groups != nil {
		ls.failures.Record(ls.groups.Join(frame.SolicitedNode(addr)))
	}
}

func (ls *probeListeners) unsubscribe(addr netip.Addr, l probeListener) {
	ls.byAddr.remove(addr, l)
	if ls.groups != nil {
		ls.failures.Record(ls.groups.Leave(frame.SolicitedNode(addr)))
	}
}

// deliver passes a message to the listeners of its address.
func (ls *probeListeners) deliver(m message) {
	switch m.kind {
	case kindProbe:
		all := ls.byAddr.of(m.Target)
		if len(all) == 0 || m.Nonce != (Nonce{}) && ls.own.mayBeOwn(m.MAC) {
			// Drop a probe that has a nonce and comes from this host. A switch may reflect this host's own ready frame, which
			// would pass for the owner's released frame, because both have the same nonce.
			return
		}
		for _, l := range all {
			l.recordProbe(m)
		}
	case kindClaim, kindOtherAddress:
		for _, l := range ls.byAddr.of(m.Sender) {
			l.recordClaim(m.MAC)
		}
	}
}

// subscribers holds the subscribers of each address. The zero value is ready to use.
// It is safe for concurrent use.
type subscribers[S comparable] struct {
	mu     sync.RWMutex       // guards all following fields
	byAddr map[netip.Addr][]S // slices are replaced, never changed
}

// of returns the subscribers of addr. The caller must not change the slice.
func (ss *subscribers[S]) of(addr netip.Addr) []S {
	ss.mu.RLock()
	defer ss.mu.RUnlock()
	return ss.byAddr[addr]
}

// add subscribes s to addr. It calls subscribed, which may be nil, under the lock. So any frame that s has missed was received
// before subscribed ran.
func (ss *subscribers[S]) add(addr netip.Addr, s S, subscribed func()) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	if ss.byAddr == nil {
		ss.byAddr = make(map[netip.Addr][]S)
	}
	if subscribed != nil {
		subscribed()
	}
	ss.byAddr[addr] = append(slices.Clip(ss.byAddr[addr]), s)
}

func (ss *subscribers[S]) remove(addr netip.Addr, s S) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	rest := slices.DeleteFunc(slices.Clone(ss.byAddr[addr]), func(o S) bool { return o == s })
	if len(rest) == 0 {
		delete(ss.byAddr, addr)
		return
	}
	ss.byAddr[addr] = rest
}
