package netif

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/consul-vip/consul-vip/internal/lib/stack"
)

// Find is [Interfaces.Find] with the interfaces as they are now.
func (h *Host) Find(addr netip.Addr, name string) (*net.Interface, error) {
	i, err := h.Interfaces()
	if err != nil {
		return nil, err
	}
	return i.Find(addr, name)
}

// Interfaces returns the interfaces and subnets as they are now.
func (h *Host) Interfaces() (*Interfaces, error) {
	links, err := h.links()
	if err != nil {
		return nil, err
	}
	addresses, err := h.addresses()
	if err != nil {
		return nil, err
	}
	i := newInterfaces(links, addresses)
	i.routes = map[int]func() ([]route, error){unix.AF_INET: h.routesOnce(unix.AF_INET), unix.AF_INET6: h.routesOnce(unix.AF_INET6)}
	return i, h.addRoutedSubnets(i, addresses)
}

// addRoutedSubnets adds to i the subnets that exist only as routes. A router may have a million routes, so the routes are
// listed only for an Ethernet link whose addresses of one family have no subnet, and only once for each link and family.
func (h *Host) addRoutedSubnets(i *Interfaces, addresses []address) error {
	type key struct{ index, family int }
	done := map[key]bool{}
	for _, s := range i.subnets {
		if !s.Addr().IsLinkLocalUnicast() {
			done[key{s.link.index, family(s.Addr())}] = true
		}
	}
	for _, a := range addresses {
		k := key{a.index, family(a.prefix.Addr())}
		if !a.own() || done[k] {
			continue
		}
		done[k] = true
		l := i.link(func(l link) bool { return l.index == a.index })
		if l == nil || l.port || l.flags&unix.IFF_NOARP != 0 || !isHostMAC(l.mac) {
			continue
		}
		routed, err := h.routedSubnets(a)
		if err != nil && !errors.Is(err, ErrNoInterface) {
			return err
		}
		for _, p := range routed {
			if !slices.ContainsFunc(i.subnets, func(s subnet) bool { return s.Prefix == p && !s.routed }) {
				i.subnets = append(i.subnets, subnet{p, l, true})
			}
		}
	}
	return nil
}

// routedSubnets returns the subnets that contain the address a, and that the main table reaches without a gateway through a's
// interface. DHCPv6 gives a host a /128, and only a router advertisement adds its subnet, as a route (RFC 5942).
func (h *Host) routedSubnets(a address) (subnets []netip.Prefix, err error) {
	own := a.prefix.Addr()
	routes, err := h.routes(a.index, family(own), func(bits int) bool { return bits > 0 && bits < own.BitLen() })
	for _, r := range routes {
		p := netip.PrefixFrom(r.to, r.bits)
		if r.table == unix.RT_TABLE_MAIN && p.Contains(own) && slices.Equal(r.hops, []hop{{index: a.index}}) {
			subnets = append(subnets, p)
		}
	}
	return subnets, err
}

const anyInterface = 0

// routesOnce returns a function that lists the routes of a family, except the default routes. The function asks the kernel only
// at its first call.
func (h *Host) routesOnce(family int) func() ([]route, error) {
	return sync.OnceValues(func() ([]route, error) {
		return h.routes(anyInterface, family, func(bits int) bool { return bits > 0 })
	})
}

// Identity reads the identity of the link ifindex. It reads several tables, and not
// atomically; an IdentityChanged follows each change. The error wraps
// ErrNoInterface if there is no such link.
func (h *Host) Identity(ifindex int) (Identity, error) {
	links, err := h.links()
	if err != nil {
		return Identity{}, err
	}
	i := slices.IndexFunc(links, func(l link) bool { return l.index == ifindex })
	if i < 0 {
		return Identity{}, fmt.Errorf("%w: index %d", ErrNoInterface, ifindex)
	}
	addresses, err := h.addresses()
	if err != nil {
		return Identity{}, err
	}
	local := linkLocal(addresses, ifindex)
	own := slices.DeleteFunc(addresses, func(a address) bool { return !a.own() })
	routes, err := h.defaultRoutes(ifindex, unix.AF_INET)
	if err != nil {
		return Identity{}, err
	}
	routes6, err := h.defaultRoutes(ifindex, unix.AF_INET6)
	if err != nil {
		return Identity{}, err
	}
	return Identity{
		MACs:      hardwareAddrs(links, own, links[i]),
		Addrs:     ownAddrs(own, ifindex),
		LinkLocal: local,
		Gateway:   gateway(routes, ifindex),
		Gateway6:  gateway(routes6, ifindex),
	}, nil
}

// defaultRoutes lists the default routes of a family through an interface, of all tables.
func (h *Host) defaultRoutes(ifindex, family int) ([]route, error) {
	return h.routes(ifindex, family, func(bits int) bool { return bits == 0 })
}

// Addresses returns all addresses of the host, in the kernel's order.
func (h *Host) Addresses() ([]Listed, error) {
	links, err := h.links()
	if err != nil {
		return nil, err
	}
	addresses, err := h.addresses()
	active := map[int]bool{}
	for _, l := range links {
		active[l.index] = l.flags&unix.IFF_UP != 0 && l.flags&unix.IFF_LOOPBACK == 0
	}
	listed := make([]Listed, 0, len(addresses))
	for _, a := range addresses {
		listed = append(listed, Listed{a.prefix.Addr(), a.floating(), a.permanent, active[a.index], a.index})
	}
	return listed, err
}

// Bound returns the indexes of the interfaces on which this host has addr, whichever program has bound it.
func (h *Host) Bound(addr netip.Addr) (ifindexes []int, err error) {
	addresses, err := h.bindingsOf(addr)
	for _, a := range addresses {
		ifindexes = append(ifindexes, a.index)
	}
	return ifindexes, err
}

// Foreign checks whether this host has addr without our tag, on any interface. It returns a *ForeignError if so, nil if not,
// and another error if the host's addresses cannot be listed.
func (h *Host) Foreign(addr netip.Addr) error {
	found, err := h.bindingsOf(addr)
	if err != nil {
		return err
	}
	return h.foreignAmong(found)
}

// foreignAmong returns the *ForeignError for the first address without our tag, or nil.
func (h *Host) foreignAmong(found []address) error {
	for _, f := range found {
		if f.tag != h.tag {
			return h.foreign(f)
		}
	}
	return nil
}

func (h *Host) foreign(a address) error {
	return &ForeignError{Addr: a.prefix.Addr(), Interface: h.nameOf(a.index)}
}

// bindingsOf returns the kernel's entries for addr. There is one for each interface and prefix length with which addr is bound.
func (h *Host) bindingsOf(addr netip.Addr) ([]address, error) {
	found, err := h.dumpAddresses(family(addr), addr.AsSlice())
	return slices.DeleteFunc(found, func(a address) bool { return !h.matches(a, addr) }), err
}

// matches reports whether a is an entry for addr. If addr has a zone, the entry must be on the interface that the zone names.
func (h *Host) matches(a address, addr netip.Addr) bool {
	return a.prefix.Addr() == addr.WithZone("") && (addr.Zone() == "" || addr.Zone() == h.nameOf(a.index))
}

// nameOf returns the name of an interface for a message. If the interface has just gone, it returns the index as text.
func (h *Host) nameOf(index int) string {
	links, err := h.links()
	if err != nil {
		h.log.Debug("could not look up the name of an interface", "error", err)
	}
	for _, l := range links {
		if l.index == index {
			return l.name
		}
	}
	return "interface " + strconv.Itoa(index)
}

// Own reports whether mac belongs to this host: whether it is the current or the burnt-in address of a link. The burnt-in
// address matters in a bond, where at least one of two cards shows the MAC of the other. The all-zero address of loopback
// belongs to no host. Own lists the links without their counters, which takes about 5 µs per link.
func (h *Host) Own(mac net.HardwareAddr) (bool, error) {
	if !isHostMAC(mac) {
		return false, nil
	}
	links, err := h.links()
	if err != nil {
		return false, err
	}
	return slices.ContainsFunc(links, func(l link) bool {
		return bytes.Equal(l.mac, mac) || bytes.Equal(l.permanent, mac)
	}), nil
}

// Neighbor returns the MAC to which this host sends packets for addr through the interface
// ifindex, as its neighbor table says. It is nil if the table has no such entry.
func (h *Host) Neighbor(ifindex int, addr netip.Addr) (net.HardwareAddr, error) {
	req := nl.NewNetlinkRequest(unix.RTM_GETNEIGH, unix.NLM_F_DUMP)
	header := make(neighborHeader, ndmsgLen)
	header[0] = byte(family(addr))
	req.AddData(header)
	msgs, err := h.dump(req, unix.RTM_NEWNEIGH)
	if err != nil {
		return nil, fmt.Errorf("list the neighbor table: %w", err)
	}
	for _, m := range msgs {
		n, err := parseNeighbor(m)
		if err != nil {
			return nil, err
		}
		if n.index == ifindex && n.addr == addr && n.usable {
			return n.mac, nil
		}
	}
	return nil, nil
}

// Router reports whether this host forwards IPv6 packets that it receives on the interface name, in the network namespace of
// the calling thread (ip-sysctl, forwarding). If the sysctl cannot be read, such as for lack of file descriptors, Router
// repeats its last result for the interface, or returns false if it has none.
func (h *Host) Router(name string) bool {
	value, err := os.ReadFile(filepath.Join("/proc/sys/net/ipv6/conf", name, "forwarding"))
	if err != nil {
		_, router := h.routers.Load(name)
		return router
	}
	if bytes.HasPrefix(value, []byte("0")) {
		h.routers.Delete(name)
		return false
	}
	h.routers.Store(name, nil)
	return true
}

// skipStats is RTEXT_FILTER_SKIP_STATS of linux/rtnetlink.h. It leaves out the
// counters, which are most of a link's message.
const skipStats = 1 << 3

// links lists the host's links.
func (h *Host) links() ([]link, error) {
	req := nl.NewNetlinkRequest(unix.RTM_GETLINK, unix.NLM_F_DUMP)
	req.AddData(nl.NewIfInfomsg(unix.AF_UNSPEC))
	req.AddData(nl.NewRtAttr(unix.IFLA_EXT_MASK, nl.Uint32Attr(skipStats)))
	msgs, err := h.dump(req, unix.RTM_NEWLINK)
	if err != nil {
		return nil, fmt.Errorf("list the host's links: %w", err)
	}
	links := make([]link, len(msgs))
	for i, m := range msgs {
		links[i], err = parseLink(m)
		if err != nil {
			return nil, err
		}
	}
	return links, nil
}

// addresses lists the host's addresses.
func (h *Host) addresses() ([]address, error) { return h.dumpAddresses(unix.AF_UNSPEC, nil) }

// dumpAddresses lists the host's addresses of a family. It skips the kernel's messages that do not contain the bytes part,
// which saves most of the parsing on a host with thousands of addresses.
func (h *Host) dumpAddresses(family int, part []byte) ([]address, error) {
	req := nl.NewNetlinkRequest(unix.RTM_GETADDR, unix.NLM_F_DUMP)
	req.AddData(nl.NewIfAddrmsg(family))
	msgs, err := h.dump(req, unix.RTM_NEWADDR)
	if err != nil {
		return nil, fmt.Errorf("list the host's addresses: %w", err)
	}
	var found []address
	for _, m := range msgs {
		if !bytes.Contains(m, part) {
			continue
		}
		// With AF_UNSPEC the kernel also lists families other than IPv4 and IPv6.
		if len(m) > 0 && m[0] != unix.AF_INET && m[0] != unix.AF_INET6 {
			continue
		}
		a, err := parseAddress(m)
		if err != nil {
			return nil, err
		}
		found = append(found, a)
	}
	return found, nil
}

// routes lists the unicast routes of a family through an interface, and keeps a route if wanted accepts its prefix length.
// Linux before 4.20 lists the routes of other interfaces too.
func (h *Host) routes(ifindex, family int, wanted func(bits int) bool) ([]route, error) {
	req := nl.NewNetlinkRequest(unix.RTM_GETROUTE, unix.NLM_F_DUMP)
	req.AddData(&nl.RtMsg{Family: uint8(family), Type: unix.RTN_UNICAST})
	// Without strict checking (see open) the kernel ignores the type and the interface in the request, and lists all routes.
	if ifindex != anyInterface {
		req.AddData(nl.NewRtAttr(unix.RTA_OIF, nl.Uint32Attr(uint32(ifindex))))
	}
	msgs, err := h.dump(req, unix.RTM_NEWROUTE)
	if errors.Is(err, unix.ENODEV) {
		return nil, fmt.Errorf("%w: index %d", ErrNoInterface, ifindex)
	}
	if err != nil {
		return nil, fmt.Errorf("list the host's routes: %w", err)
	}
	var routes []route
	for _, m := range msgs {
		if len(m) > unix.SizeofRtMsg && (int(m[0]) != family || !wanted(int(m[1])) || m[7] != unix.RTN_UNICAST) {
			continue
		}
		r, err := parseRoute(m)
		if err != nil {
			return nil, err
		}
		routes = append(routes, r)
	}
	return routes, nil
}

// dumpAttempts limits how often a dump starts again because the kernel's table changed while it was being read. While another
// program changes thousands of addresses, a limit of ten would fail one dump in some hundred. A hundred attempts take half a
// second.
const dumpAttempts = 100

// dump executes a request that lists a table of the kernel. It starts again if the
// table changed meanwhile, because the list may then lack entries.
func (h *Host) dump(req *nl.NetlinkRequest, reply uint16) ([][]byte, error) {
	return retryInterrupted(func() ([][]byte, error) { return h.execute(req, reply) })
}

func retryInterrupted(list func() ([][]byte, error)) (msgs [][]byte, err error) {
	for range dumpAttempts {
		msgs, err = list()
		if !errors.Is(err, nl.ErrDumpInterrupted) {
			return msgs, err
		}
	}
	return nil, err
}

// execute sends one request and returns the messages of type reply that answer it.
func (h *Host) execute(req *nl.NetlinkRequest, reply uint16) (msgs [][]byte, err error) {
	req.Sockets = h.requests
	// The library receives into 64 KiB of stack, which the caller's goroutine should not have to grow.
	stack.Borrow(func() { msgs, err = req.Execute(unix.NETLINK_ROUTE, reply) })
	return msgs, err
}
