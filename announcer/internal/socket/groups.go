package socket

import (
	"errors"
	"net/netip"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// Groups are the multicast groups of an interface that this process has joined. A packet
// socket receives whatever arrives, but a snooping switch (RFC 4541) and the interface
// itself pass on only the groups that have a member. It is safe for concurrent use.
type Groups struct {
	ifindex int

	mu      sync.Mutex // guards all following fields
	fd      int        // a socket that only holds the memberships; -1 after Close
	members map[netip.Addr]int
}

// OpenGroups opens the groups of an interface in the network namespace of the calling
// thread.
func OpenGroups(ifindex int) (*Groups, error) {
	fd, err := unix.Socket(unix.AF_INET6, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, os.NewSyscallError("socket", err)
	}
	return &Groups{ifindex: ifindex, fd: fd, members: map[netip.Addr]int{}}, nil
}

// Join makes the host a member of a group until Leave is called as often as Join.
func (g *Groups) Join(group netip.Addr) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.members[group]++
	if g.members[group] > 1 || g.fd < 0 {
		return nil
	}
	return g.set(unix.IPV6_JOIN_GROUP, group)
}

// Leave undoes one Join.
func (g *Groups) Leave(group netip.Addr) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.members[group]--
	if g.members[group] > 0 || g.fd < 0 {
		return nil
	}
	delete(g.members, group)
	err := g.set(unix.IPV6_LEAVE_GROUP, group)
	if errors.Is(err, unix.EADDRNOTAVAIL) {
		return nil // the group could not be joined, or the interface is gone
	}
	return err
}

func (g *Groups) set(option int, group netip.Addr) error {
	m := &unix.IPv6Mreq{Multiaddr: group.As16(), Interface: uint32(g.ifindex)}
	return os.NewSyscallError("setsockopt", unix.SetsockoptIPv6Mreq(g.fd, unix.IPPROTO_IPV6, option, m))
}

// Close leaves all groups. It may be called more than once.
func (g *Groups) Close() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.fd < 0 {
		return nil
	}
	err := unix.Close(g.fd)
	g.fd = -1
	return err
}
