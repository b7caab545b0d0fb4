package netif

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

var (
	// ErrNoInterface means that no interface matches, or that the interface does not
	// exist any more.
	ErrNoInterface = errors.New("no such interface")

	// ErrAmbiguous means that more than one interface matches.
	ErrAmbiguous = errors.New("more than one interface fits")
)

// containerHint is appended to errors that a container's own network would explain.
const containerHint = "; a container needs the network of its host"

// Interfaces is a snapshot of the interfaces and subnets of a [Host].
type Interfaces struct {
	links     []link
	addresses []address
	subnets   []subnet                        // those of one link and family are adjacent
	routes    map[int]func() ([]route, error) // by family; each lists them at its first call
}

// subnet is a connected subnet and its link.
type subnet struct {
	netip.Prefix
	link   *link
	routed bool // it comes from a route, and yields to the same subnet of an address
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

// addRoutedSubnets adds the subnets that exist only as routes. A router may have a million routes, so it
// lists them only for an Ethernet link whose addresses of a family have no subnet, and only once.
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

// Find is [Interfaces.Find] with the interfaces as they are now.
func (h *Host) Find(addr netip.Addr, name string) (*net.Interface, error) {
	i, err := h.Interfaces()
	if err != nil {
		return nil, err
	}
	return i.Find(addr, name)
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

func listOrNone(s []string) string {
	if len(s) == 0 {
		return "none"
	}
	return strings.Join(s, ", ")
}
