package vip

import (
	"sync/atomic"

	"github.com/consul-vip/consul-vip/internal/latest"
)

// news is what has happened to an address since the goroutine that serves it last woke. All kinds share one channel, because each
// channel of a select costs time at every refresh. A wake without a kind means that the configuration, the link or the
// fitness has changed.
type notifications struct {
	wake    latest.Wake
	pending atomic.Uint32
}

// The kinds of news.
const (
	mayBeRemoved uint32 = 1 << iota
	mayBeForeign        // another program may have bound the address
	hostHeard           // a host that counted as dead is heard again
)

func (n *notifications) set(kind uint32) {
	n.pending.Or(kind)
	n.wake.Set()
}

// take clears some kinds, and reports whether any of them was set.
func (n *notifications) take(kinds uint32) bool { return n.pending.And(^kinds)&kinds != 0 }
