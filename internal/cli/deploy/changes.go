package deploy

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/lib/printable"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// listed is how many addresses or hosts a sentence names.
const listed = 10

// changes are the addresses that come and go with an update.
type changes struct {
	added   []string // of vip blocks
	removed []removal
	// The ranges of pools. A range that has changed is in both lists, once in each form.
	addedRanges, removedRanges []string
	poolsGrow                  bool // an added range has an address that no pool had
}

// removal is an address that the job's agents no longer want.
type removal struct {
	name  string
	owner string // empty if the address is not served
	named bool   // by -remove
}

// stays reports whether a configuration still has an address, for the service that has it now if it is one of a pool.
func stays(cfg *config.Config, keys *kv.State, name string) bool {
	addr, _ := netip.ParseAddr(name)
	if cfg.HasVIP(addr) {
		return true
	}
	pool := cfg.PoolOf(addr)
	return pool != nil && keys.Service(name) != "" && pool.Allows(keys.Service(name))
}

// wantedBy reports whether one of these members holds an address or asks for it.
func wantedBy(keys *kv.State, name string, members []string) bool {
	_, owner := keys.Owner(name)
	return slices.Contains(members, owner) ||
		slices.ContainsFunc(keys.Interests(name), func(i kv.Interest) bool { return slices.Contains(members, i.Node) })
}

// compare returns what a configuration changes for the members that the job runs. Other members, such as those under systemd,
// may have addresses of their own.
func compare(cfg *config.Config, keys *kv.State, members, remove []string) (c changes) {
	for _, v := range cfg.VIPs {
		if name := v.Addr().String(); len(keys.Interests(name)) == 0 {
			c.added = append(c.added, name)
		}
	}
	for _, name := range keys.Names() {
		named := slices.Contains(remove, name)
		if !stays(cfg, keys, name) && (named || wantedBy(keys, name, members)) {
			_, owner := keys.Owner(name)
			c.removed = append(c.removed, removal{name, owner, named})
		}
	}
	c.comparePools(cfg, keys, members)
	return c
}

func (c *changes) comparePools(cfg *config.Config, keys *kv.State, members []string) {
	var oldPools []kv.Pool
	oldRanges := map[string]bool{}
	for _, node := range members {
		for _, p := range keys.Members[node].Pools.Defined {
			oldPools = append(oldPools, p)
			for _, text := range p.Addresses {
				oldRanges[text] = true
			}
		}
	}
	gone := maps.Clone(oldRanges)
	for _, p := range cfg.Pools {
		for _, r := range p.Addresses {
			delete(gone, r.String())
			if oldRanges[r.String()] {
				continue
			}
			c.addedRanges = append(c.addedRanges, r.String())
			covers := func(old kv.Pool) bool { return old.Contains(r.First) && old.Contains(r.Last) }
			c.poolsGrow = c.poolsGrow || !slices.ContainsFunc(oldPools, covers)
		}
	}
	c.removedRanges = slices.Sorted(maps.Keys(gone))
}

// lines shows the changes.
func (c changes) lines() (lines []string) {
	for _, name := range c.added {
		lines = append(lines, "+ "+name)
	}
	for _, text := range c.addedRanges {
		lines = append(lines, "+ "+text+" in a pool")
	}
	for _, text := range c.removedRanges {
		lines = append(lines, "- "+text+" in a pool")
	}
	for _, r := range c.removed {
		if r.owner == "" {
			lines = append(lines, "- "+r.name)
		} else {
			lines = append(lines, fmt.Sprintf("- %s, which %s serves", r.name, r.owner))
		}
	}
	if lines == nil {
		return []string{"No address comes or goes."}
	}
	return lines
}

// objections returns the reasons against removing the served addresses.
func (c changes) objections() (found []objection) {
	var served, unnamed, flags []string
	for _, r := range c.removed {
		if r.owner == "" {
			continue
		}
		served = append(served, r.name)
		if !r.named {
			unnamed = append(unnamed, r.name)
			flags = append(flags, "-remove="+r.name)
		}
	}
	if unnamed != nil {
		found = append(found, objection{
			fault:  "the new configuration lacks " + printable.List(unnamed, listed) + ", which clients can reach now",
			wayOut: "If that is no mistake, add " + strings.Join(flags, " "),
			firm:   true,
		})
	}
	if served != nil && (c.added != nil || c.poolsGrow) {
		found = append(found, objection{
			fault: fmt.Sprintf("the update both adds %s and removes %s, so a mistyped address would cost both",
				printable.List(slices.Concat(c.added, c.addedRanges), listed), printable.List(served, listed)),
			wayOut: "Add the new address first, and remove the old one in a second update.",
		})
	}
	return found
}
