package lab

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"

	"github.com/vishvananda/netlink"
)

// Hosts are the machines of a lab.
type Hosts struct {
	// Servers are h1, h2 and h3, which serve the addresses: consul-vip and a Consul agent
	// run on each.
	Servers []*Host
	// ConsulServers are c1, c2 and c3, if Consul's servers run on machines of their own.
	ConsulServers []*Host
	Client        *Host // sends the echo requests
	Observer      *Host // sends the ARP questions and the forged frames
	Gateway       *Host // next hop of the default route of h1, h2 and h3; nil: they have none
}

// serversAfter is the number after which Consul's three servers come, and then any further hosts. A recipe names their addresses.
const serversAfter = 20

// addHosts adds the machines of a lab to the segment.
func (s *segment) addHosts() (hosts Hosts, err error) {
	if s.config.Hosts > MaxHosts {
		return Hosts{}, fmt.Errorf("%d hosts: a lab has at most %d", s.config.Hosts, MaxHosts)
	}
	hosts.Servers, err = s.addSeveral("h", cmp.Or(s.config.Hosts, 3), 0, attachment{service: true, consul: true})
	if err != nil {
		return Hosts{}, err
	}
	if s.config.ClientAgents {
		hosts.ConsulServers, err = s.addSeveral("c", 3, serversAfter, attachment{consul: true})
		if err != nil {
			return Hosts{}, err
		}
	}
	hosts.Client, err = s.addHost("client", 40, attachment{service: true})
	if err != nil {
		return Hosts{}, err
	}
	hosts.Observer, err = s.addHost("observer", 50, attachment{service: true})
	if err != nil || !s.config.Gateway {
		return hosts, err
	}
	hosts.Gateway, err = s.addHost("gateway", 60, attachment{service: true})
	if err != nil {
		return Hosts{}, err
	}
	for _, h := range hosts.Servers {
		if err := h.setGateway(hosts.Gateway); err != nil {
			return Hosts{}, err
		}
	}
	return hosts, nil
}

// addSeveral adds n hosts with these first parts of their names and numbers.
func (s *segment) addSeveral(name string, n int, number byte, to attachment) ([]*Host, error) {
	var hosts []*Host
	for i := byte(1); int(i) <= n; i++ {
		if i == serversAfter+1 {
			number += 3
		}
		h, err := s.addHost(fmt.Sprintf("%s%d", name, i), number+i, to)
		if err != nil {
			return nil, err
		}
		hosts = append(hosts, h)
	}
	return hosts, nil
}

// Bound returns the hosts that have each floating address on eth0, as their kernels
// say.
func (hosts Hosts) Bound() (map[netip.Addr][]*Host, error) {
	bound := make(map[netip.Addr][]*Host)
	for _, h := range hosts.Servers {
		addrs, err := h.Bound()
		if err != nil {
			return nil, err
		}
		for _, a := range addrs {
			if a != h.Addr && a != h.Addr6 {
				bound[a] = append(bound[a], h)
			}
		}
	}
	return bound, nil
}

// Owner returns the host that alone has an address bound and answers a client of
// that address. The error says what is not so.
func (hosts Hosts) Owner(addr netip.Addr, c *Client) (*Host, error) {
	bound, err := hosts.Bound()
	if err != nil {
		return nil, err
	}
	owners := bound[addr]
	if len(owners) != 1 {
		return nil, fmt.Errorf("%s is bound on %d hosts: %s", addr, len(owners), strings.Join(NamesOf(owners), ", "))
	}
	return owners[0], c.CheckAnsweredBy(owners[0])
}

// AwaitOwner waits until an address has an owner other than old, which may be nil,
// and returns the owner.
func (hosts Hosts) AwaitOwner(ctx context.Context, addr netip.Addr, c *Client, old *Host) (owner *Host, err error) {
	err = Await(ctx, func() error {
		owner, err = hosts.Owner(addr, c)
		if err != nil {
			return err
		}
		if owner == old {
			return fmt.Errorf("%s is still on %s", addr, old.Name)
		}
		return nil
	})
	return owner, err
}

// NamesOf returns the names of hosts, in their order.
func NamesOf(hosts []*Host) []string {
	var names []string
	for _, h := range hosts {
		names = append(names, h.Name)
	}
	return names
}

// Neighbour returns the hardware address that the host's neighbour cache has for an
// address on eth0, or nil.
func (h *Host) Neighbour(addr netip.Addr) (net.HardwareAddr, error) {
	link, err := h.nl.LinkByName(serviceInterface)
	if err != nil {
		return nil, err
	}
	found, err := h.nl.NeighList(link.Attrs().Index, netlink.FAMILY_ALL)
	if err != nil {
		return nil, fmt.Errorf("neighbours of %s: %w", h.Name, err)
	}
	for _, n := range found {
		if n.IP.Equal(addr.AsSlice()) {
			return n.HardwareAddr, nil
		}
	}
	return nil, nil
}
