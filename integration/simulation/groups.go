package simulation

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/testkit/availability"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// groupFaults are reloads that make, change and dissolve groups.
var groupFaults = []kind{
	{name: "group changed on one host", weight: 2, shortest: 500 * ms, longest: 10 * sec, begin: regroupOne, cause: availability.Handover, followed: true},
	{name: "group changed on all hosts", weight: 3, shortest: 2 * sec, longest: 10 * sec, begin: regroupAll, cause: availability.Handover, followed: true},
}

// drawGroups puts the addresses of some configurations into groups.
func drawGroups(draw *rand.Rand, cfg *config.Config) {
	names := pick(draw, []string{""}, []string{""}, []string{""}, []string{"web"}, []string{"web", "web", ""}, []string{"web", "db"})
	for i := range cfg.VIPs {
		join(cfg, i, pick(draw, names...))
	}
}

// join puts an address into a group, whose placement it takes.
func join(cfg *config.Config, i int, group string) {
	other := slices.IndexFunc(cfg.VIPs, func(v config.VIP) bool { return v.Group == group })
	cfg.VIPs[i].Group = group
	if other >= 0 {
		placeGroup(cfg, other)
	}
}

// placeGroup gives the placement of an address to the rest of its group, as a group block does.
func placeGroup(cfg *config.Config, i int) {
	like := cfg.VIPs[i]
	for i := range cfg.VIPs {
		if v := &cfg.VIPs[i]; like.Group != "" && v.Group == like.Group {
			v.Priority, v.PreemptDelay, v.Require, v.WhenNoneFit = like.Priority, like.PreemptDelay, like.Require, like.WhenNoneFit
		}
	}
}

// regrouping is a change that moves one address or all into a group, or out of theirs.
func (c *cluster) regrouping(f fault) change {
	draw := f.rand()
	group, all := pick(draw, "", "web", "db"), draw.IntN(2) == 0
	return func(cfg *config.Config) {
		for i := range cfg.VIPs {
			if all || cfg.VIPs[i].Addr() == c.addrs[f.addr] {
				join(cfg, i, group)
			}
		}
	}
}

func regroupOne(c *cluster, f fault) func() { return c.reconfigure(c.at(f), c.regrouping(f)) }

// regroupAll reloads one host after the other.
func regroupAll(c *cluster, f fault) func() {
	var undo []func()
	pause := pick(f.rand(), 0, ms, 300*ms)
	for _, h := range c.allHosts() {
		c.judge.again(f, h)
		undo = append(undo, c.reconfigure(h, c.regrouping(f)))
		time.Sleep(pause)
	}
	return func() {
		for i, one := range undo {
			c.judge.again(f, c.allHosts()[i])
			one()
			time.Sleep(pause)
		}
	}
}

// groupOf returns the addresses that belong on one host with an address, in order: its group, if all hosts
// that have any part of it define it alike.
func (c *cluster) groupOf(addr netip.Addr) []netip.Addr {
	c.mu.Lock()
	defer c.mu.Unlock()
	name, group := "", []netip.Addr{addr}
	for _, h := range c.hosts {
		if v, _ := h.vip(addr); v.Group != "" {
			name, group = v.Group, config.Groups(h.config.VIPs)[v.Group]
		}
	}
	for _, h := range c.allHosts() {
		own := config.Groups(h.config.VIPs)[name]
		hasPart := len(own) > 0 || slices.ContainsFunc(h.config.VIPs, func(v config.VIP) bool { return slices.Contains(group, v.Addr()) })
		if hasPart && !slices.Equal(own, group) {
			return []netip.Addr{addr}
		}
	}
	return slices.SortedFunc(slices.Values(group), netip.Addr.Compare)
}

// pinOf returns the pin of an address, or else the first of its group that names a node.
func (c *cluster) pinOf(addr netip.Addr) string {
	for _, one := range slices.Insert(c.groupOf(addr), 0, addr) {
		if pair := c.consul.Get(c.keys.Pin(one.String())); pair != nil {
			if pin := strings.TrimSpace(string(pair.Value)); one == addr || pin != kv.Nobody {
				return pin
			}
		}
	}
	return ""
}

// apart says that an address is not with the rest of its group, or nothing. Pins may keep it so, and so
// may a lack of hosts that are willing to take it, or a drained host that keeps its part because no other is fit.
func (c *cluster) apart(addr netip.Addr, owner *host, w wanted) string {
	for _, other := range c.groupOf(addr) {
		lock := c.ledger.lock(c.keys.Lock(other.String()))
		stays := slices.ContainsFunc(w.staying, func(h *host) bool { return h == owner || h.name == lock.Record.Node })
		if !stays && lock.Session != "" && lock.Record.Node != owner.name && len(w.willing) > 0 && c.pinOf(other) == c.pinOf(addr) {
			return fmt.Sprintf("a group is apart: %s has %s, and %s has %s", owner.name, addr, lock.Record.Node, other)
		}
	}
	return ""
}
