package simulation

import (
	"net/netip"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/config"
)

// provider is the service without which a host's hook cannot attach an address with bind = false.
const provider = "provider"

// An attachment is where the provider sends an address, and since when.
type attachment struct {
	host  *host
	since time.Duration
}

// attach notes that the host's hook has attached an address. Call it with the mutex held.
func (h *host) attach(addr netip.Addr) {
	h.cluster.attachments[addr] = attachment{h, h.cluster.log.elapsed()}
	h.cluster.log.add(h.name, "attaches %s", addr)
}

// attachedHost returns the host that holds the lock of an address, and has attached the address since it got the lock, or nil. A
// provider's hook detaches an address that its host has given away.
func (c *cluster) attachedHost(addr netip.Addr) *host {
	lock := c.ledger.custodyOf(c.lockOf(addr))
	c.mu.Lock()
	defer c.mu.Unlock()
	if a := c.attachments[addr]; a.host != nil && a.host.name == lock.holder && a.since >= lock.since {
		return a.host
	}
	return nil
}

// moveToCloud gives some addresses bind = false, and adds the hook that attaches them behind all other hooks.
func moveToCloud(cfg *config.Config, addrs ...netip.Addr) {
	for i := range cfg.VIPs {
		if v := &cfg.VIPs[i]; slices.Contains(addrs, v.Addr()) {
			v.Unbound, v.Interface, v.HostCheck.Misses = true, "", 0
		}
	}
	cfg.Hooks = append(slices.Clip(cfg.Hooks), config.Hook{
		Name: provider, On: []config.HookEvent{config.HookAcquired}, Command: []string{probeProgram, provider},
		Timeout: config.DefaultHookTimeout, VIPs: addrs, Attach: true,
	})
}

// inCloud reports whether the provider's hook attaches an address and its whole group, on all hosts. Only then must the hosts take
// turns, because a group stays where one of its unbound addresses works.
func (c *cluster) inCloud(addr netip.Addr) bool {
	lacks := func(addr netip.Addr) bool {
		return len(c.hostsWhere(func(h *host) bool {
			v, _ := h.vip(addr)
			return !v.Unbound || !slices.ContainsFunc(h.config.Hooks, func(k config.Hook) bool { return k.Attach && slices.Contains(k.VIPs, addr) })
		})) > 0
	}
	return !lacks(addr) && !slices.ContainsFunc(c.groupOf(addr), lacks)
}

// canAttach reports whether a host may take an address from a holder whose hook fails, and would attach it.
func (c *cluster) canAttach(h *host, addr netip.Addr) bool {
	if !c.mayTake(h, addr) {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return h.failure(provider) == "" && !h.warnsFor(addr)
}

func (c *cluster) anyCanAttach(addr netip.Addr) bool {
	return slices.ContainsFunc(c.hosts, func(h *host) bool { return c.canAttach(h, addr) })
}

// breakHook keeps the host's hook from attaching until the function that it returns is called.
func (h *host) breakHook() (repair func()) { return h.killService(provider) }
