package simulation

import (
	"fmt"
	"net/netip"
	"time"
)

// A delay measures by how much addresses miss their bounds. The judge objects at its first look past a bound, and cannot
// know that yet. Under max_arp_rate addresses come back one by one, so the latest counts.
type delay struct {
	due     map[netip.Addr]time.Duration // when the addresses that are still down should have been back
	longest time.Duration
}

// begin notes that an address is down beyond a deadline. The first one counts, because a later fault excuses nothing.
func (d *delay) begin(addr netip.Addr, deadline time.Duration) {
	if _, late := d.due[addr]; !late {
		d.due[addr] = deadline
	}
}

// end notes that an address is served, or no longer can be. If it has been the latest so far, end returns a report.
func (d *delay) end(addr netip.Addr, now time.Duration, served bool) (report string) {
	due, late := d.due[addr]
	delete(d.due, addr)
	if !late || now-due <= d.longest {
		return ""
	}
	d.longest = now - due
	if !served {
		return fmt.Sprintf("%s was %s late when no host could serve it any more", addr, d.longest.Round(time.Millisecond))
	}
	return fmt.Sprintf("%s came back %s late", addr, d.longest.Round(time.Millisecond))
}
