package agent

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/netif"
)

var (
	errGateway = errors.New("the address is this host's gateway")
	errOwn     = errors.New("the address is this host's own")
)

// network tells which addresses of a pool this host's network rules out. It reads each fact from the kernel once,
// when it is first needed.
type network struct {
	host       Host
	has        Interfaces
	identities map[int]netif.Identity // by interface index
	err        error                  // of reading; the answers since then mean nothing
}

func newNetwork(host Host) *network {
	return &network{host: host, identities: map[int]netif.Identity{}}
}

// identity returns this host's identity on the interface of a pool's address, or the zero Identity if there is none.
func (n *network) identity(addr netip.Addr, pool *config.Pool) netif.Identity {
	if n.has == nil && n.err == nil {
		n.has, n.err = n.host.Interfaces()
	}
	if n.err != nil {
		return netif.Identity{}
	}
	ifi, err := n.has.Find(addr, pool.Template.Interface)
	if errors.Is(err, netif.ErrAmbiguous) {
		var chosen netif.Place
		chosen, err = n.has.Choose(addr)
		ifi = chosen.Interface
	}
	if err != nil {
		return netif.Identity{}
	}
	identity, known := n.identities[ifi.Index]
	if !known {
		identity, n.err = n.host.Identity(ifi.Index)
		n.identities[ifi.Index] = identity
	}
	return identity
}

// unusable returns why no service may have an address, or nil.
func (n *network) unusable(addr netip.Addr, pool *config.Pool) error {
	identity := n.identity(addr, pool)
	if addr == identity.Gateway || addr == identity.Gateway6 {
		return errGateway
	}
	for _, own := range identity.Addrs {
		if own.Addr() == addr {
			return errOwn
		}
		if own.Contains(addr) && config.Reserved(netip.PrefixFrom(addr, own.Bits())) {
			return fmt.Errorf("the address is reserved in the subnet %s", own.Masked())
		}
	}
	return nil
}

// reservedIn returns this host's own addresses and gateways that are in a pool, in order.
func (n *network) reservedIn(cfg *config.Config) (reserved []netip.Addr) {
	for i := range cfg.Pools {
		for _, r := range cfg.Pools[i].Addresses {
			n.identity(r.First, &cfg.Pools[i])
			n.identity(r.Last, &cfg.Pools[i])
		}
	}
	for _, identity := range n.identities {
		reserved = append(reserved, identity.Gateway, identity.Gateway6)
		for _, own := range identity.Addrs {
			reserved = append(reserved, own.Addr())
		}
	}
	reserved = slices.DeleteFunc(reserved, func(addr netip.Addr) bool { return cfg.PoolOf(addr) == nil })
	slices.SortFunc(reserved, netip.Addr.Compare)
	return slices.Compact(reserved)
}
