package reset

import (
	"encoding/binary"
	"errors"
	"net/netip"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

const loopbackIndex = 1 // in every network namespace

// decoy is the address that forgetRoutes adds to the loopback interface. As it is link-local, no connection uses it.
var decoy = netip.MustParseAddr("fe80::6376:6970")

// forgetRoutes makes this host's IPv6 sockets look up their routes again.
//
// A socket caches its route. Linux keeps that cache when it adds an address without duplicate address detection, so a
// socket can go on sending to the previous owner's MAC although the address is local. The removal of any address
// empties the cache, for all routing tables.
func forgetRoutes() error {
	// Another address's reset may add or remove the decoy meanwhile, which serves as well.
	if err := changeDecoy(unix.RTM_NEWADDR, unix.NLM_F_CREATE|unix.NLM_F_REPLACE); err != nil {
		return err
	}
	if err := changeDecoy(unix.RTM_DELADDR, 0); !errors.Is(err, unix.EADDRNOTAVAIL) {
		return err
	}
	return nil
}

func changeDecoy(kind, flags int) error {
	message := nl.NewIfAddrmsg(unix.AF_INET6)
	message.Index, message.Prefixlen, message.Flags = loopbackIndex, 128, unix.IFA_F_NODAD
	// The kernel removes the decoy after a second if this process is killed in between.
	lifetime, _ := binary.Append(nil, binary.NativeEndian, unix.IfaCacheinfo{Valid: 1})
	request := nl.NewNetlinkRequest(kind, flags|unix.NLM_F_ACK)
	request.AddData(message)
	request.AddData(nl.NewRtAttr(unix.IFA_LOCAL, decoy.AsSlice()))
	request.AddData(nl.NewRtAttr(unix.IFA_CACHEINFO, lifetime))
	_, err := request.Execute(unix.NETLINK_ROUTE, 0)
	return err
}
