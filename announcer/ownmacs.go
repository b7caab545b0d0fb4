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

// ownCacheTime is how long mayBeOwn trusts an answer of Options.Own.
const ownCacheTime = time.Second

// ownMACs knows the MACs of this host. It is safe for concurrent use.
type ownMACs struct {
	current  atomic.Pointer[net.HardwareAddr]     // of the interface
	lookup   func(net.HardwareAddr) (bool, error) // Options.Own
	failures *failurelog.Log

	mu     sync.Mutex // guards all following fields
	since  time.Time  // of the oldest entry of the cache
	cached map[mac48]bool
}

// mac returns the MAC of the interface.
func (o *ownMACs) mac() net.HardwareAddr { return *o.current.Load() }

// isOwn reports whether mac belongs to this host. If the lookup fails, mac counts as foreign: a false claim costs one
// unnecessary move, but after a missed claim two hosts answer until the other one sends its next frame.
func (o *ownMACs) isOwn(mac net.HardwareAddr) bool {
	own, err := o.lookUp(mac)
	return own && err == nil
}

// mayBeOwn reports whether mac belongs to this host, or the lookup fails. Conflicts are not detected with it, so the
// answer may be cached: when hundreds of addresses move, each asks about the same few MACs.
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
		o.since, o.cached = now, map[mac48]bool{}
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

// backlogSenders lets the frames that wait in the socket share one lookup for each sender. A lookup asks the kernel, and takes longer
// than a machine with hundreds of addresses needs for its next answer. The reader owns it.
type backlogSenders struct {
	own   *ownMACs
	since time.Time // no lookup in known began earlier
	known map[mac48]bool
}

// isOwn is [ownMACs.isOwn] for the sender of a frame. The result is never older than the frame.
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
