package config

import (
	"fmt"
	"net/netip"
	"slices"
)

// HooksFor returns the hooks that run on an event of an address, in the order in which they run. That is the order of hooks, except
// that a hook with [Hook.Attach] runs first on acquired. With bind = false, the first acquired hook attaches the address.
func HooksFor(hooks []Hook, e HookEvent, addr netip.Addr) (ordered []Hook) {
	for _, h := range hooks {
		switch {
		case !h.Concerns(e, addr):
		case h.Attach && e == HookAcquired:
			ordered = slices.Insert(ordered, 0, h)
		default:
			ordered = append(ordered, h)
		}
	}
	return ordered
}

// AttachingHooks returns each hook that attaches an address with bind = false, whether of a vip block or of a pool.
func (c *Config) AttachingHooks() (attaching []Hook) {
	for _, addr := range c.unboundSamples() {
		hooks := HooksFor(c.Hooks, HookAcquired, addr)
		if len(hooks) > 0 && !slices.ContainsFunc(attaching, func(h Hook) bool { return h.Name == hooks[0].Name }) {
			attaching = append(attaching, hooks[0])
		}
	}
	return attaching
}

// unboundSamples returns addresses with bind = false that stand for all such addresses, because a pool can be too large to list.
// The addresses of a pool that no hook names all have the same hooks, so the first of them is enough.
func (c *Config) unboundSamples() (samples []netip.Addr) {
	for i := range c.VIPs {
		if v := &c.VIPs[i]; v.Unbound {
			samples = append(samples, v.Addr())
		}
	}
	named := map[netip.Addr]bool{}
	for _, h := range c.Hooks {
		for _, addr := range h.VIPs {
			named[addr] = true
			if p := c.PoolOf(addr); p != nil && p.Template.Unbound && !c.HasVIP(addr) {
				samples = append(samples, addr)
			}
		}
	}
	for i := range c.Pools {
		if p := &c.Pools[i]; p.Template.Unbound {
			if addr, ok := p.first(func(addr netip.Addr) bool { return !named[addr] && !c.HasVIP(addr) }); ok {
				samples = append(samples, addr)
			}
		}
	}
	return samples
}

// attachKey checks the key attach of a hook. earlier are the hooks before it.
func (c *checker) attachKey(raw rawHook, hook Hook, earlier []Hook) {
	switch {
	case !hook.Attach:
	case len(hook.On) > 0 && !slices.Contains(hook.On, HookAcquired):
		c.report("Misplaced attach", raw.Attach.NameRange, `A hook attaches an address on "acquired". Add that event to on, or remove the key.`)
	case isSet(raw.Groups):
		c.report("Misplaced attach", raw.Attach.NameRange, "A hook with groups runs once for a whole group, but each address is attached by itself. "+
			"Replace groups by vips, or remove the key.")
	case c.diags.HasErrors(): // a hook whose vips have an error would seem to run for all addresses
	default:
		for _, other := range earlier {
			if shared := sharedAddresses(hook, other); other.Attach && shared != "" {
				c.report("Duplicate attach", raw.Attach.NameRange, fmt.Sprintf("The hook %q already attaches %s. "+
					"Remove the key from one of the two hooks, or give them different vips.", other.Name, shared))
				return
			}
		}
	}
}

// sharedAddresses names what two hooks without groups both run for, or returns an empty string.
func sharedAddresses(a, b Hook) string {
	if len(a.VIPs)+len(b.VIPs) == 0 {
		return "all addresses"
	}
	for _, addr := range slices.Concat(a.VIPs, b.VIPs) {
		if a.Concerns(HookAcquired, addr) && b.Concerns(HookAcquired, addr) {
			return addr.String()
		}
	}
	return ""
}

// unmarkedHooks warns of each hook that counts as attaching an address only because it is the first of several.
func (c *checker) unmarkedHooks(raw []rawHook, cfg *Config) {
	warned := map[string]bool{}
	for _, addr := range cfg.unboundSamples() {
		hooks := HooksFor(cfg.Hooks, HookAcquired, addr)
		if len(hooks) < 2 || hooks[0].Attach || warned[hooks[0].Name] {
			continue
		}
		first := hooks[0].Name
		warned[first] = true
		at := raw[slices.IndexFunc(raw, func(r rawHook) bool { return r.Name == first })].NameRange
		c.warn("Missing attach", at, fmt.Sprintf("%s has bind = false and several acquired hooks. The hook %q counts as attaching it, "+
			"only because it comes before %q. Set attach = true in the hook that attaches the address. "+
			"All agents must know that key first, because versions up to 0.17.0 refuse it.", addr, first, hooks[1].Name))
	}
}
