package announcer

import (
	"bytes"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/consul-vip/consul-vip/announcer/internal/frame"
	"github.com/consul-vip/consul-vip/internal/lib/failurelog"
)

// maxHeard is how many MACs a Wire remembers, more than a segment should have.
const maxHeard = 4096

// heard remembers when the last frame of each MAC was received. It is safe for concurrent use.
type heard struct {
	mu        pollingMutex // guards all following fields
	last      map[mac48]time.Time
	forgotten time.Time // a full map is emptied; this is when the newest of the frames that it held was received
}

// add records a frame from mac.
func (h *heard) add(mac net.HardwareAddr, at time.Time) {
	h.mu.Mutex.Lock()
	defer h.mu.Unlock()
	key := mac48(mac)
	if _, known := h.last[key]; !known && len(h.last) >= maxHeard {
		for _, t := range h.last {
			h.forgotten = later(h.forgotten, t)
		}
		h.last = nil
	}
	if h.last == nil {
		h.last = map[mac48]time.Time{}
	}
	h.last[key] = later(h.last[key], at) // pings may be read later than ARP frames that arrived after them
}

// from returns when the last frame from one of the MACs was received, or the zero Time.
func (h *heard) from(macs ...net.HardwareAddr) (last time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, mac := range macs {
		if IsStation(mac) {
			last = later(last, h.last[mac48(mac)])
		}
	}
	return last
}

// maybeSince reports whether a frame from mac was received after t, or may have been among the frames that were forgotten.
func (h *heard) maybeSince(mac net.HardwareAddr, t time.Time) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.last[mac48(mac)].After(t) || h.forgotten.After(t)
}

// latest returns when the last frame was received.
func (h *heard) latest() time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	at := h.forgotten
	for _, t := range h.last {
		at = later(at, t)
	}
	return at
}

// ownCacheTime is how long mayBeOwn trusts an answer of Options.Own.
const ownCacheTime = time.Second

// ownMACs knows the MACs of this host. It is safe for concurrent use.
type ownMACs struct {
	current  atomic.Pointer[net.HardwareAddr]     // the MAC of the interface
	lookup   func(net.HardwareAddr) (bool, error) // Options.Own
	failures *failurelog.Log

	mu     sync.Mutex // guards all following fields
	since  time.Time  // when the cache was last emptied
	cached map[mac48]bool
}

// mac returns the MAC of the interface.
func (o *ownMACs) mac() net.HardwareAddr { return *o.current.Load() }

// isOwn reports whether mac belongs to this host. If the lookup fails, mac counts as foreign: a false claim costs one
// unnecessary move, but after a missed claim two hosts answer until the other host sends its next frame.
func (o *ownMACs) isOwn(mac net.HardwareAddr) bool {
	own, err := o.lookUp(mac)
	return own && err == nil
}

// mayBeOwn reports whether mac belongs to this host, or the lookup fails. The detection of conflicts does not use it, so the
// answer may be cached. That saves many lookups: when hundreds of addresses move, each asks about the same few MACs.
func (o *ownMACs) mayBeOwn(mac net.HardwareAddr) bool {
	return o.cache(mac, time.Now(), func() bool {
		own, err := o.lookUp(mac)
		return own || err != nil
	})
}

func (o *ownMACs) lookUp(mac net.HardwareAddr) (bool, error) {
	if bytes.Equal(mac, o.mac()) {
		return true, nil
	}
	own, err := o.lookup(mac)
	o.failures.Record(err)
	return own, err
}

// cache returns the cached answer for mac, or else calls ask, without the lock.
func (o *ownMACs) cache(mac net.HardwareAddr, now time.Time, ask func() bool) bool {
	if len(mac) != frame.MACLen {
		return ask()
	}
	o.mu.Lock()
	if now.Sub(o.since) >= ownCacheTime || len(o.cached) >= maxHeard {
		o.since = now
		o.cached = map[mac48]bool{}
	}
	answer, known := o.cached[mac48(mac)]
	o.mu.Unlock()
	if known {
		return answer
	}
	answer = ask()
	o.mu.Lock()
	defer o.mu.Unlock()
	o.cached[mac48(mac)] = answer
	return answer
}

// backlogSenders lets the frames that wait in the socket share one lookup for each sender. A lookup asks the kernel, and a
// machine with hundreds of addresses sends its answers faster than that, so the reader would fall behind. The reader owns the
// backlogSenders.
type backlogSenders struct {
	own   *ownMACs
	since time.Time // when known was last emptied; all its lookups began later
	known map[mac48]bool
}

// isOwn is [ownMACs.isOwn] for the sender of a frame. It reuses only a lookup that began after the frame was received.
func (b *backlogSenders) isOwn(mac net.HardwareAddr, received time.Time) bool {
	if !received.Before(b.since) {
		b.since = time.Now()
		clear(b.known)
	}
	own, known := b.known[mac48(mac)]
	if !known {
		own = b.own.isOwn(mac)
		b.known[mac48(mac)] = own
	}
	return own
}
