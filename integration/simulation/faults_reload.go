package simulation

import (
	"errors"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

// reloadFaults are changes of the configuration of a running process.
var reloadFaults = []kind{
	{name: "address reconfigured", weight: 8, shortest: 500 * ms, longest: 10 * sec, begin: reconfigureAddress, cause: availability.FailedCheck, address: true, followed: true},
	{name: "checks reconfigured", weight: 2, shortest: 500 * ms, longest: 10 * sec, begin: reconfigureChecks, cause: availability.FailedCheck, aims: (*cluster).at, followed: true},
	{name: "hooks reconfigured", weight: 1, shortest: 500 * ms, longest: 10 * sec, begin: reconfigureHooks, cause: availability.Harmless, address: true, bearable: forEver, followed: true},
	{name: "configuration refused", weight: 3, begin: refuseConfiguration, cause: availability.Harmless, address: true, bearable: forEver, followed: true},
}

// settings are changes of an address.
var settings = []func(v *config.VIP, draw *rand.Rand){
	func(v *config.VIP, draw *rand.Rand) { v.Priority = draw.IntN(200) },
	func(v *config.VIP, draw *rand.Rand) { v.Priority = draw.IntN(200) },
	func(v *config.VIP, _ *rand.Rand) { v.DeadMan += sec },
	func(v *config.VIP, _ *rand.Rand) { v.HostCheck.Misses = 0 },
	func(v *config.VIP, draw *rand.Rand) { v.PreemptDelay = pick(draw, 0, sec, 3*sec) },
	func(v *config.VIP, draw *rand.Rand) { drawRequired(draw, v) },
	func(v *config.VIP, draw *rand.Rand) { drawRequired(draw, v) },
	func(v *config.VIP, _ *rand.Rand) {
		v.Unbound, v.Interface, v.HostCheck.Misses = !v.Unbound, "", 0
		if !v.Unbound {
			v.Interface = ifname
		}
	},
}

// reconfigureAddress removes an address from a host, or changes one of its settings. Some
// operators change their mind at once.
func reconfigureAddress(c *cluster, f fault) func() {
	h, addr, draw := c.at(f), c.addrs[f.addr], f.rand()
	change, seed := pick(draw, settings...), draw.Uint64()
	apply := func(cfg *config.Config) {
		i := slices.IndexFunc(cfg.VIPs, func(v config.VIP) bool { return v.Addr() == addr })
		if i < 0 {
			return // its service has left meanwhile
		}
		change(&cfg.VIPs[i], rand.New(rand.NewPCG(seed, 0)))
		placeGroup(cfg, i)
	}
	if draw.IntN(3) == 0 && len(c.addrs) > 1 {
		apply = func(cfg *config.Config) { c.removeVIP(cfg, addr) }
	}
	undo := c.reconfigure(h, apply)
	for range pick(draw, 0, 0, 1, 2) {
		time.Sleep(time.Duration(draw.Int64N(int64(10 * ms))))
		undo()
		time.Sleep(time.Duration(draw.Int64N(int64(10 * ms))))
		c.judge.then(f, availability.Handover, h)
		undo = c.reconfigure(h, apply)
	}
	return undo
}

// removeVIP removes an address from a configuration, and from its hooks, which may name no other. An address
// from a pool stays until its service has left, so the hooks still apply to it.
func (c *cluster) removeVIP(cfg *config.Config, addr netip.Addr) {
	cfg.VIPs = slices.DeleteFunc(cfg.VIPs, func(v config.VIP) bool { return v.Addr() == addr })
	if slices.ContainsFunc(c.base.VIPs, func(v config.VIP) bool { return v.Service != "" }) {
		return
	}
	for i := range c.base.Hooks {
		cfg.Hooks[i].VIPs = nil
		for _, v := range cfg.VIPs {
			cfg.Hooks[i].VIPs = append(cfg.Hooks[i].VIPs, v.Addr())
		}
	}
}

// reconfigureChecks has a check of a host ask for another service, or less patiently.
func reconfigureChecks(c *cluster, f fault) func() {
	return c.reconfigure(c.at(f), func(cfg *config.Config) {
		switch {
		case f.draw%2 != 0:
			cfg.Checks[1].Fall = 1
		case isLocal(cfg.Checks[0]):
			cfg.Checks[0].Command = locally(store).Command
		default:
			cfg.Checks[0].Service = store.Name
		}
	})
}

// reconfigureHooks has the hooks of a host run another program.
func reconfigureHooks(c *cluster, f fault) func() {
	if c.theme == followedFaults {
		defer time.Sleep(2 * sec) // so that the hooks of the round's next faults are judged
	}
	return c.reconfigure(c.at(f), func(cfg *config.Config) {
		for i := range c.base.Hooks {
			cfg.Hooks[i].Command = []string{"diary", "new"}
		}
	})
}

// refuseConfiguration has a process read a configuration that it must not take up: one that
// cannot be parsed, or one with an interface that the host does not have.
func refuseConfiguration(c *cluster, f fault) func() {
	h := c.at(f)
	c.mu.Lock()
	p, bad := h.process, h.written()
	c.mu.Unlock()
	if p == nil {
		return nil
	}
	if f.draw%3 == 0 || len(bad.VIPs) == 0 {
		send(p, p.refused, errors.New("simulated: a brace is missing"))
		return nil
	}
	last := len(bad.VIPs) - 1
	bad.VIPs[0].Priority++
	bad.VIPs[last].Interface, bad.VIPs[last].Unbound = "eth9", false
	send(p, p.reload, h.withPools(bad))
	return nil
}
