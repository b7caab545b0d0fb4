package netif

import (
	"cmp"
	"errors"
	"net/netip"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"
)

const loopbackIndex = 1 // in every network namespace

// decoy is the address that ForgetRoutes adds to the loopback interface and removes at once. As it is link-local, no connection
// uses it.
var decoy = netip.MustParsePrefix("fe80::6376:6970/128")

// ForgetRoutes makes the IPv6 sockets in the calling thread's network namespace look up their routes again.
//
// A socket caches its route. Linux keeps that cache when it adds an address without duplicate address detection, so a
// socket can go on sending to the previous owner's MAC although the address is local. The removal of any address
// empties the cache, for all routing tables.
func ForgetRoutes() error {
	c, err := openCommands(hclog.NewNullLogger())
	if err != nil {
		return err
	}
	defer c.conn.Close()
	// The decoy has no tag. It expires after a second, in case this process is killed before the removal.
	add := newAddr(loopbackIndex, decoy, Tag(0).asProtocol(), 1, unix.NLM_F_CREATE|unix.NLM_F_REPLACE)
	errs := c.execute(add, delAddr(loopbackIndex, decoy))
	if errors.Is(errs[1], unix.EADDRNOTAVAIL) {
		return errs[0] // a concurrent call has removed the decoy, which has emptied the cache too
	}
	return cmp.Or(errs...)
}
