package simulation

import (
	"math/rand/v2"
	"net/netip"

	"github.com/hashicorp/go-hclog"

	"github.com/consul-vip/consul-vip/config"
)

// plainConfig has some IPv4 addresses with the default behavior, short times and the quick host check.
func plainConfig(addrs int) config.Config {
	cfg := config.Config{LogLevel: hclog.Info, Consul: config.Consul{
		Prefix: config.DefaultPrefix, Service: config.DefaultService, SessionTTL: 10 * sec, CheckTTL: 3 * sec,
	}}
	for i := range addrs {
		addr := newOwnAddrs(byte(50 + i)).v4
		cfg.VIPs = append(cfg.VIPs, config.VIP{
			Prefix: netip.PrefixFrom(addr, addr.BitLen()), Interface: ifname, Priority: config.DefaultPriority,
			OnConflict: config.ConflictExit, OnLoss: config.LossExit, OnOutage: config.OutageRelease, Takeover: config.TakeoverProbe,
			DeadMan: 5 * sec, Announce: config.Announce{Interval: 10 * sec, Jitter: sec},
			HostCheck: quickHostCheck,
		})
	}
	return cfg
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
