package simulation

import (
	"time"

	"github.com/consul-vip/consul-vip/config"
)

// The limits of the pause that is tolerated: see docs/reference/network.md#virtual-machines-and-link-flaps.
const (
	uncheckedPause = 250 * time.Millisecond // without a host check
	longestPause   = 5 * time.Second
)

// toleratedPause returns for how long an owner's host may be cut off without a second owner.
func toleratedPause(check config.HostCheck) time.Duration {
	if check.Misses == 0 {
		return uncheckedPause
	}
	return min(time.Duration(check.Misses-1)*check.Interval, longestPause)
}

// excuseCutOff begins a time in which a host is cut off. It excuses two owners of an address only once it has outlasted
// the tolerated pause. Call it and end with the network's mutex held.
func (c *cluster) excuseCutOff(host string) (end func()) {
	var ends []func()
	for _, v := range append(c.nuisances.addresses(&c.base), c.base.VIPs...) {
		g := grant{host: host, addr: v.Addr(), after: bindsWithin}
		g.from = c.log.elapsed() + c.toleratedByAll(v)
		for _, earlier := range c.net.grants {
			// Two cuts are one pause if no question and its answer need fit between them.
			adjoins := earlier.lasting || c.log.elapsed()-earlier.until <= v.HostCheck.Interval+c.net.slowness().Exchange()
			if earlier.excuse.name == hostCutOff && earlier.host == host && earlier.addr == g.addr && adjoins {
				g.from = min(g.from, earlier.from)
			}
		}
		ends = append(ends, c.net.grant(hostCutOff, g))
	}
	return func() {
		for _, end := range ends {
			end()
		}
	}
}

// toleratedByAll is toleratedPause, but a reload may have turned the host check off on some hosts.
func (c *cluster) toleratedByAll(v config.VIP) time.Duration {
	if c.checkTurnedOff.Load() {
		return min(toleratedPause(v.HostCheck), uncheckedPause)
	}
	return toleratedPause(v.HostCheck)
}
