package netif

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// route is one route, as the kernel lists it.
type route struct {
	bits   int        // prefix length of the destination, which is 0 for a default route
	to     netip.Addr // the destination; zero for a default route
	table  uint32     // RT_TABLE_*
	metric uint32
	hops   []hop
}

// hop is one next hop of a route.
type hop struct {
	index   int        // of the interface
	gateway netip.Addr // the zero Addr if the destinations are on the link itself
}

// parseRoute reads the payload of an RTM_NEWROUTE or RTM_DELROUTE message.
func parseRoute(m []byte) (route, error) {
	if len(m) < unix.SizeofRtMsg {
		return route{}, fmt.Errorf("a route message of %d bytes is too short", len(m))
	}
	r := route{bits: int(m[1]), table: uint32(m[4])}
	single := hop{}
	several := []byte(nil)
	err := eachAttr(m[unix.SizeofRtMsg:], func(typ uint16, value []byte) {
		switch typ {
		case unix.RTA_DST:
			r.to, _ = netip.AddrFromSlice(value)
		case unix.RTA_TABLE:
			r.table = attrUint32(value)
		case unix.RTA_PRIORITY:
			r.metric = attrUint32(value)
		case unix.RTA_OIF:
			single.index = int(attrUint32(value))
		case unix.RTA_GATEWAY:
			single.gateway, _ = netip.AddrFromSlice(value)
		case unix.RTA_MULTIPATH:
			several = value
		}
	})
	if err != nil {
		return route{}, err
	}
	if several == nil {
		r.hops = []hop{single}
		return r, nil
	}
	r.hops, err = parseHops(several)
	return r, err
}

// parseHops reads the next hops of a route that has several: each is a struct rtnexthop
// of linux/rtnetlink.h with attributes of its own.
func parseHops(b []byte) ([]hop, error) {
	var hops []hop
	for len(b) >= unix.SizeofRtNexthop {
		size := int(binary.NativeEndian.Uint16(b))
		if size < unix.SizeofRtNexthop || size > len(b) {
			return nil, fmt.Errorf("a next hop of %d bytes does not fit in the remaining %d", size, len(b))
		}
		one := hop{index: int(attrUint32(b[4:8]))}
		err := eachAttr(b[unix.SizeofRtNexthop:size], func(typ uint16, value []byte) {
			if typ == unix.RTA_GATEWAY {
				one.gateway, _ = netip.AddrFromSlice(value)
			}
		})
		if err != nil {
			return nil, err
		}
		hops = append(hops, one)
		b = b[min(align(size), len(b)):]
	}
	return hops, nil
}

// gateway returns the gateway of the best route through an interface. Routes of the main table come first, and then the lowest
// metric wins. It returns the zero Addr if no route through the interface has a gateway.
func gateway(routes []route, ifindex int) netip.Addr {
	routes = slices.Clone(routes)
	slices.SortStableFunc(routes, func(a, b route) int {
		other := func(r route) uint32 { return r.table ^ unix.RT_TABLE_MAIN } // 0 is best
		return cmp.Or(cmp.Compare(other(a), other(b)), cmp.Compare(a.metric, b.metric))
	})
	for _, r := range routes {
		for _, hop := range r.hops {
			if hop.index == ifindex && hop.gateway.IsValid() {
				return hop.gateway
			}
		}
	}
	return netip.Addr{}
}
