package simulation

import (
	"time"

	"github.com/consul-vip/consul-vip/announcer"
)

// fullPort is how many packets a second fill a port of 10 Mbit/s.
const fullPort = 833

// traffic is the unicast packets that clients send to a host. They are only counted. The network's mutex guards it.
type traffic struct {
	rate   float64 // packets a second that the port delivers
	since  time.Time
	before float64 // packets until since
	loss   float64 // the share of all frames for the host for which the port has no room

	transfers int
}

// set sets how many packets a second are sent to the host. Beyond fullPort, the port drops frames.
func (t *traffic) set(rate float64) {
	*t = traffic{rate: min(rate, fullPort), since: time.Now(), before: t.packets(), loss: 1 - fullPort/max(rate, fullPort)}
}

// addTransfers begins transfers to the host, or ends some. Together they fill its port, and no more.
func (t *traffic) addTransfers(n int) {
	n += t.transfers
	t.set(float64(min(n, 1) * fullPort))
	t.transfers = n
}

func (t *traffic) packets() float64 { return t.before + t.rate*time.Since(t.since).Seconds() }

// counter counts the traffic of a host: an announcer.Counter.
type counter struct {
	kernel *kernel
	taken  int
}

func (k *kernel) openCounter() (announcer.Counter, error) {
	c := &counter{kernel: k}
	c.Take()
	return c, nil
}

// Take implements [announcer.Counter].
func (c *counter) Take() int {
	k, before := c.kernel, c.taken
	k.net.mu.Lock()
	defer k.net.mu.Unlock()
	c.taken = int(k.traffic.packets())
	if !k.listening() || k.net.segment.stalled {
		return 0
	}
	return c.taken - before
}

// Close implements [announcer.Counter].
func (c *counter) Close() error { return nil }
