package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"

	"github.com/consul-vip/consul-vip/internal/lib/setting"
)

// PoolVariable is the environment variable that lists addresses, ranges and blocks, with commas between them.
// They are the pool "default", if no file has a pool block.
const PoolVariable = variablePrefix + "POOL"

// Pool is a set of addresses that services ask for by a tag.
type Pool struct {
	Name string
	// Addresses are in order, and overlap neither each other nor those of another pool.
	Addresses []Range
	// Services are the names of the services that may ask. A name that ends with * is a prefix; the default is "*".
	Services []string
	// Template has the settings of each address, without Prefix.
	Template VIP
}

// contains reports whether an address is in the pool. A link-local one never is.
func (p *Pool) contains(addr netip.Addr) bool {
	_, found := slices.BinarySearchFunc(p.Addresses, addr, Range.compare)
	return found && !addr.IsLinkLocalUnicast()
}

// first returns the pool's lowest address that suits.
func (p *Pool) first(suits func(netip.Addr) bool) (netip.Addr, bool) {
	for _, r := range p.Addresses {
		for addr := r.First; addr.IsValid() && r.compare(addr) == 0; addr = addr.Next() {
			if suits(addr) {
				return addr, true
			}
		}
	}
	return netip.Addr{}, false
}

// Allows reports whether a service may ask for the pool's addresses.
func (p *Pool) Allows(service string) bool {
	return slices.ContainsFunc(p.Services, func(name string) bool {
		prefix, isPrefix := strings.CutSuffix(name, "*")
		return name == service || (isPrefix && strings.HasPrefix(service, prefix))
	})
}

// PoolOf returns the pool that contains an address, or nil.
func (c *Config) PoolOf(addr netip.Addr) *Pool {
	for i := range c.Pools {
		if c.Pools[i].contains(addr) {
			return &c.Pools[i]
		}
	}
	return nil
}

// Settings returns the VIPs and then the template of each pool: all that decides how an address may be served.
func (c *Config) Settings() []VIP {
	all := slices.Clip(c.VIPs)
	for i := range c.Pools {
		all = append(all, c.Pools[i].Template)
	}
	return all
}

// AnyUnbound reports whether a vip block or a pool has bind = false.
func (c *Config) AnyUnbound() bool {
	return slices.ContainsFunc(c.Settings(), func(v VIP) bool { return v.Unbound })
}

// Required returns the checks that an address or a pool requires.
func (c *Config) Required() []Check {
	names := map[string]bool{}
	groups := map[string]bool{}
	for _, v := range c.Settings() {
		if v.Group != "" && groups[v.Group] { // its addresses share one list
			continue
		}
		groups[v.Group] = true
		for _, name := range v.Require {
			names[name] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(c.Checks), func(check Check) bool { return !names[check.Name] })
}

// ReadServices returns the services that the agent reads from Consul, for checks and pools, in order. A name that
// ends with * is a prefix.
func (c *Config) ReadServices() (names []string) {
	for _, check := range c.Required() {
		if check.Service != "" {
			names = append(names, check.Service)
		}
	}
	for i := range c.Pools {
		names = append(names, c.Pools[i].Services...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// settings returns the blocks that [Config.Settings] come from.
func (r rawConfig) settings() []rawVIP {
	all := slices.Clip(r.VIPs)
	for _, pool := range r.Pools {
		all = append(all, pool.Settings)
	}
	return all
}

// defaults are those that differ between a vip block and a pool.
type defaults struct {
	onConflict  OnConflict
	onLoss      OnLoss
	whenNoneFit WhenNoneFit
}

var (
	vipDefaults = defaults{defaultOnConflict, defaultOnLoss, defaultWhenNoneFit}
	// One job must not end the process, and an address leaves with its service.
	poolDefaults = defaults{ConflictContend, LossContend, NoneFitRelease}
)

// pools checks all pool blocks.
func (c *checker) pools(raw []rawPool, top *Config) (pools []Pool) {
	at := map[string]hcl.Range{}
	for _, r := range raw {
		c.name(r.Name, r.NameRange)
		c.again("pool", r.Name, r.NameRange, at)
		if !isSet(r.Addresses) {
			c.report("Missing addresses", r.NameRange, `A pool requires addresses, for example: addresses = ["10.77.0.100-10.77.0.150"].`)
		}
		r.Settings.Address = "The pool " + r.Name // for messages
		pools = append(pools, Pool{
			Name:      r.Name,
			Addresses: c.value(r.Addresses, nil, addressRanges),
			Services:  c.value(r.Services, []string{"*"}, servicePatterns),
			Template:  c.settings(c.env.complete(r.Settings, "vip"), poolDefaults, top),
		})
		c.plausible(r, pools[len(pools)-1].Addresses)
	}
	c.disjoint(raw, pools)
	return pools
}

// allPools returns one pool with the addresses of all, so that one search finds an address.
func allPools(pools []Pool) (all Pool) {
	for i := range pools {
		all.Addresses = append(all.Addresses, pools[i].Addresses...)
	}
	slices.SortFunc(all.Addresses, byFirst)
	return all
}

// plausible warns of the first range that is too wide to be meant.
func (c *checker) plausible(raw rawPool, ranges []Range) {
	if at := slices.IndexFunc(ranges, Range.tooWide); at >= 0 {
		c.warn("Wide range", raw.Addresses.Expr.Range(), fmt.Sprintf("%s has %s addresses, more than one network segment usually has, "+
			"and a service may ask for any of them. Check both ends for a typing error.", ranges[at], ranges[at].size()))
	}
}

// disjoint reports pools that overlap.
func (c *checker) disjoint(raw []rawPool, pools []Pool) {
	type part struct {
		Range
		pool int
	}
	var all []part
	for i, pool := range pools {
		for _, r := range pool.Addresses {
			all = append(all, part{r, i})
		}
	}
	slices.SortStableFunc(all, func(a, b part) int { return byFirst(a.Range, b.Range) })
	for i := 1; i < len(all); i++ {
		a := all[i-1]
		b := all[i]
		if a.compare(b.First) == 0 {
			first := raw[min(a.pool, b.pool)]
			second := raw[max(a.pool, b.pool)]
			c.report("Overlapping pools", second.Addresses.Expr.Range(),
				fmt.Sprintf("%s is already in the pool %.64q at %s.", b.First, first.Name, position(first.NameRange)))
		}
	}
}

// servicePatterns accepts names and prefixes of services, as Consul's ACL rules do.
func servicePatterns(names []string) ([]string, string) {
	if len(names) == 0 {
		return nil, "The list is empty, so no service could ask. Remove the key to allow all."
	}
	for _, name := range names {
		if name != "*" && !isSegment(strings.TrimSuffix(name, "*")) {
			return nil, fmt.Sprintf("%q is not a service name. Use letters, digits, dots, dashes and underscores, and * only at the end, as in \"web-*\".", name)
		}
	}
	return checkNames(names)
}

// pools returns the pool block for the variable, if that is set.
func (e environment) pools() []rawPool {
	list, ok := e[PoolVariable]
	if !ok {
		return nil
	}
	var ranges []cty.Value
	for _, text := range splitList(list) {
		ranges = append(ranges, cty.StringVal(setting.Trim(text)))
	}
	addresses := attribute(PoolVariable, "addresses", list)
	addresses.Expr = hcl.StaticExpr(cty.ListVal(ranges), addresses.Range)
	return []rawPool{{Name: "default", NameRange: addresses.Range, Addresses: addresses}}
}

// hasAddresses reports whether the variables are a configuration by themselves.
func (e environment) hasAddresses() bool { return e[VIPsVariable] != "" || e[PoolVariable] != "" }
