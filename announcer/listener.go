package announcer

import (
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// A Claim is a frame in which another station says that an address is its own.
type Claim struct {
	Addr     netip.Addr
	MAC      net.HardwareAddr // of the claiming station, never of this host
	Received time.Time        // by the kernel; on the monotonic clock
}

// A Listener receives the claims of one address. Create it with [Wire.Listen] and
// close it after use. It is safe for concurrent use.
type Listener struct {
	all   *subscribers[*Listener]
	addr  netip.Addr
	since time.Time // set before the reader sees the Listener, then constant

	claims   chan Claim  // holds the latest claim; only the reader sends
	callback func(Claim) // if set, it gets every claim instead
}

// Claims returns the channel of claims. It holds one claim: a newer one replaces
// one that was not received. It is never closed.
func (l *Listener) Claims() <-chan Claim { return l.claims }

// Close ends the subscription. The channel may still hold a claim from before. It
// may be called more than once.
func (l *Listener) Close() { l.all.remove(l.addr, l) }

// deliver puts c into the channel and drops an older claim. It never blocks,
// because the reader goroutine alone sends.
func (l *Listener) deliver(c Claim) {
	if l.callback != nil {
		l.callback(c)
		return
	}
	select {
	case <-l.claims:
	default:
	}
	l.claims <- c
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

// add adds s. It calls subscribed, which may be nil, under the lock. So a frame that was dispatched
// without s was received before that call.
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

// remove removes s if it is there.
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
