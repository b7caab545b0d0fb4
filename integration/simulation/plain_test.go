package simulation

import (
	"math/rand/v2"
	"net/netip"

	"github.com/consul-vip/consul-vip/config"
)

// plainConfig has some IPv4 addresses, and sets nothing else.
func plainConfig(addrs int) config.Config {
	var all []netip.Addr
	for i := range addrs {
		all = append(all, newOwnAddrs(byte(50+i)).v4)
	}
	return shippedWith(all...)
}

// newPlain is a cluster that loses no frames, and whose hosts all have one configuration.
func newPlain(cfg config.Config, hosts int) *cluster {
	c := newClusterOf(1, rand.New(rand.NewPCG(1, 0)), cfg, hosts)
	c.theme, c.net.segment.noise = anyFaults, 0
	for _, h := range c.hosts {
		h.original, h.config = &c.base, &c.base
	}
	return c
}

// withGateway gives the cluster a gateway that is a machine of its own.
func (c *cluster) withGateway() *cluster {
	if c.net.gateway == nil {
		c.net.gateway, c.net.router = newGateway(c.net), gatewayAddrs
	}
	return c
}
