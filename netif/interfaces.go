package netif

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// containerHint is appended to errors that a container's own network would explain.
const containerHint = "; a container needs the network of its host"

// Interfaces is a snapshot of the interfaces and subnets of a [Host].
type Interfaces struct {
	links     []link
	addresses []address
	subnets   []subnet                        // the subnets of one link and family are adjacent
	routes    map[int]func() ([]route, error) // by address family; each function asks the kernel only at its first call
}

// subnet is a connected subnet and its link.
type subnet struct {
	netip.Prefix
	link *link
	// routed is set if the subnet is known only from a route. Such a subnet is left out if an address has the same subnet.
	routed bool
}

func newInterfaces(links []link, addresses []address) *Interfaces {
	of := map[int][]netip.Prefix{}
	for _, a := range addresses {
		if !a.floating() && !a.subnet.IsSingleIP() {
			of[a.index] = append(of[a.index], a.subnet)
		}
	}
	i := &Interfaces{links: links, addresses: addresses}
	for n, l := range links {
		if l.port || l.flags&unix.IFF_LOOPBACK != 0 {
			continue
		}
		for _, p := range of[l.index] {
			i.subnets = append(i.subnets, subnet{Prefix: p, link: &links[n]})
		}
	}
	return i
}

// Find returns the interface called name. If name is empty it returns the interface
// whose subnet contains addr, up or down; the longest subnet wins. It ignores loopback,
// ports of bridges and addresses that this package bound. If an interface has only a /32
// or /128, its subnet is a route without a gateway that contains that address.
//
// The error wraps ErrNoInterface and lists the existing interfaces or subnets, or
// wraps ErrAmbiguous and lists the interfaces with equally long subnets.
func (i *Interfaces) Find(addr netip.Addr, name string) (*net.Interface, error) {
	if name != "" {
		return i.findByName(name)
	}
	found := i.longestSubnets(addr)
	switch len(found) {
	case 1:
		return found[0].link.netInterface(), nil
	case 0:
		var existing []string
		for _, s := range i.subnets {
			if s.Addr().Is4() == addr.Is4() {
				existing = append(existing, fmt.Sprintf("%s on %s", s.Prefix, s.link.name))
			}
		}
		return nil, fmt.Errorf("%w: no subnet contains %s; existing subnets: %s%s", ErrNoInterface, addr, listOrNone(existing), containerHint)
	}
	return nil, ambiguous(addr.String(), found)
}

func (i *Interfaces) findByName(name string) (*net.Interface, error) {
	var names []string
	for _, l := range i.links {
		switch {
		case l.name == name && l.port:
			return nil, i.portError(l, "name the bridge")
		case l.name == name:
			return l.netInterface(), nil
		}
		names = append(names, l.name)
	}
	return nil, fmt.Errorf("%w: %q; existing interfaces: %s%s", ErrNoInterface, name, strings.Join(names, ", "), containerHint)
}

// Place is the interface on which an address belongs. The zero value means that no interface is known.
type Place struct {
	Interface *net.Interface
	Subnet    netip.Prefix // the subnet by which the interface was found; zero if it was found by its name
}

// Locate is [Interfaces.Find] for the agent, which follows an address's interface while the host changes. last is the latest
// Place that Locate has returned for the address without an error, or the zero Place.
//
// With a name, the result is the interface that has the name now. Without a name, the address follows its subnet to another
// interface, such as a new bridge. While no single interface has the subnet, as during a reconfiguration, the address stays
// where it was. The address never falls back to another interface's wider subnet, which may be another segment.
//
// The error wraps ErrNoInterface or ErrAmbiguous. Its text names only the cause, so it is the same for all
// addresses of an interface, whatever else changes on the host.
func (i *Interfaces) Locate(addr netip.Addr, name string, last Place) (Place, error) {
	was := i.link(func(l link) bool { return last.Interface != nil && l.index == last.Interface.Index })
	if name != "" {
		return i.locateByName(name, was)
	}
	found := i.longestSubnets(addr)
	wider := len(found) > 0 && found[0].Bits() < last.Subnet.Bits()
	switch {
	case len(found) == 1 && (!wider || found[0].link == was):
		return Place{found[0].link.netInterface(), found[0].Prefix}, nil
	case was != nil && !was.port:
		return Place{was.netInterface(), last.Subnet}, nil
	case len(found) > 1 && !wider:
		return Place{}, ambiguous("the address", found)
	case was != nil:
		return Place{}, i.portError(*was, "give the bridge its address")
	case last.Subnet.IsValid():
		return Place{}, fmt.Errorf("%w: %s is gone, and no other has the subnet %s", ErrNoInterface, last.Interface.Name, last.Subnet)
	}
	return Place{}, fmt.Errorf("%w: none has a subnet that contains the address", ErrNoInterface)
}

// locateByName returns the interface with a name. was is the link that had the name before, or nil.
func (i *Interfaces) locateByName(name string, was *link) (Place, error) {
	switch l := i.link(func(l link) bool { return l.name == name }); {
	case l != nil && l.port:
		return Place{}, i.portError(*l, "name the bridge")
	case l != nil:
		return Place{Interface: l.netInterface()}, nil
	case was != nil:
		return Place{}, fmt.Errorf("%w: %s was renamed to %s", ErrNoInterface, name, was.name)
	}
	return Place{}, fmt.Errorf("%w: %q", ErrNoInterface, name)
}

// Choose decides among the interfaces for which [Interfaces.Find] or [Interfaces.Locate] has returned ErrAmbiguous. It takes
// the interface that has addr already, or else the interface through which the kernel routes the subnet. If no route decides,
// the error wraps ErrAmbiguous. Choose may list the routes, so the [Host] must still be open.
func (i *Interfaces) Choose(addr netip.Addr) (Place, error) {
	found := i.longestSubnets(addr)
	if len(found) < 2 || perLink(addr) { // every link has fe80::/64, so the route says nothing of the right segment
		return i.Locate(addr, "", Place{})
	}
	for _, s := range found {
		if slices.ContainsFunc(i.addresses, func(a address) bool { return a.index == s.link.index && a.prefix.Addr() == addr }) {
			return Place{s.link.netInterface(), s.Prefix}, nil
		}
	}
	routes, err := i.routes[family(addr)]()
	if err != nil {
		return Place{}, err
	}
	for _, r := range routes { // the kernel lists the routes to one subnet in the order in which it tries them
		for _, s := range found {
			if r.table == unix.RT_TABLE_MAIN && netip.PrefixFrom(r.to, r.bits) == s.Prefix && slices.Contains(r.hops, hop{index: s.link.index}) {
				return Place{s.link.netInterface(), s.Prefix}, nil
			}
		}
	}
	return Place{}, ambiguous("the address", found)
}

// longestSubnets returns the longest subnets that contain addr, one for each link.
func (i *Interfaces) longestSubnets(addr netip.Addr) (found []subnet) {
	for _, s := range i.subnets {
		switch {
		case !s.Contains(addr):
		case len(found) == 0 || s.Bits() > found[0].Bits():
			found = []subnet{s}
		case s.Bits() == found[0].Bits() && s.link != found[len(found)-1].link:
			found = append(found, s)
		}
	}
	return found
}

// link returns the first link that matches, or nil.
func (i *Interfaces) link(matches func(link) bool) *link {
	if n := slices.IndexFunc(i.links, matches); n >= 0 {
		return &i.links[n]
	}
	return nil
}

func (i *Interfaces) portError(l link, remedy string) error {
	return fmt.Errorf("%w: %s is a port of the bridge %s, which takes all its frames: %s", ErrNoInterface, l.name, nameOf(i.links, l.master), remedy)
}

// nameOf returns the name of the link with an index.
func nameOf(links []link, index int) string {
	for _, l := range links {
		if l.index == index {
			return l.name
		}
	}
	return fmt.Sprint("number ", index)
}

func ambiguous(what string, found []subnet) error {
	var names []string
	for _, s := range found {
		names = append(names, s.link.name)
	}
	slices.Sort(names)
	return fmt.Errorf("%w: %s is in a subnet of %s", ErrAmbiguous, what, strings.Join(names, " and of "))
}

func listOrNone(s []string) string {
	if len(s) == 0 {
		return "none"
	}
	return strings.Join(s, ", ")
}
