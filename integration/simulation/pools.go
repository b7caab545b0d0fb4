package simulation

import (
	"context"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"slices"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/lease/consul"
)

// A host's configuration says what it should serve, also for addresses from pools, so all invariants apply to them.
// Its process gets a pool in place of each such vip block, and its Consul agent has a service with the tag for as
// long as the block is there.

// intruder is a service that asks for the addresses of others.
const intruder = "intruder"

// serviceCheckInterval is that of the checks in Consul.
const serviceCheckInterval = sec

// drawPools has services ask for some of the addresses, in one cluster of four.
func drawPools(draw *rand.Rand, cfg *config.Config) {
	if draw.IntN(4) > 0 {
		return
	}
	for i := range cfg.VIPs {
		if v := &cfg.VIPs[i]; v.Group == "" && draw.IntN(4) > 0 {
			v.Service = "service-" + string(rune('a'+i))
			if len(v.Require) == 0 && draw.IntN(4) > 0 { // most services have a check
				v.Require = []string{web.Name}
			}
		}
	}
}

// withPools returns a configuration of the host as its process reads it.
func (h *host) withPools(written *config.Config) *config.Config {
	cfg := *written
	cfg.VIPs = slices.DeleteFunc(slices.Clone(cfg.VIPs), func(v config.VIP) bool { return v.Service != "" })
	for _, v := range h.original.VIPs {
		if i := slices.IndexFunc(written.VIPs, func(o config.VIP) bool { return o.Addr() == v.Addr() }); i >= 0 {
			v = written.VIPs[i]
		}
		if v.Service != "" {
			_, v.Require = splitRequired(v)
			cfg.Pools = append(cfg.Pools, poolOf(v))
		}
	}
	for _, v := range h.cluster.nuisances.addresses(written) {
		if v.Service == "" {
			cfg.VIPs = append(cfg.VIPs, v)
		} else {
			cfg.Pools = append(cfg.Pools, poolOf(v))
		}
	}
	return &cfg
}

// poolOf returns a pool with one address.
func poolOf(v config.VIP) config.Pool {
	return config.Pool{Name: v.Service, Addresses: []config.Range{{First: v.Addr(), Last: v.Addr()}}, Services: []string{"*"}, Template: v}
}

// splitRequired divides the checks of an address between its service and its pool. A check in Consul counts at
// once, as web does.
func splitRequired(v config.VIP) (ofService, ofPool []string) {
	for _, name := range v.Require {
		if name == web.Name {
			ofService = append(ofService, name)
		} else {
			ofPool = append(ofPool, name)
		}
	}
	return ofService, ofPool
}

// registered returns the services of the host that have a tag, and their checks that do not pass. Call it with the mutex held.
func (h *host) registered() (all map[string]consul.LocalService, failing map[string]consul.FailingCheck) {
	all, failing = map[string]consul.LocalService{}, map[string]consul.FailingCheck{}
	add := func(name string, v config.VIP) {
		all[name] = consul.LocalService{ID: name, Name: name, Tags: append(all[name].Tags, config.AddressTag+v.Addr().String())}
	}
	output := "dead"
	if h.cluster.nuisances.has(noCheckOutput) {
		output = ""
	}
	for _, v := range slices.Concat(h.config.VIPs, h.cluster.nuisances.addresses(h.config)) {
		if v.Service == "" {
			continue
		}
		add(v.Service, v)
		v.Require, _ = splitRequired(v)
		check := consul.FailingCheck{ServiceID: v.Service, Status: api.HealthCritical, Type: "http", Output: output, Interval: serviceCheckInterval.String()}
		if !h.isFit(v) {
			failing[v.Service] = check
		} else if len(v.Require) > 0 && h.health(h.pooledProbing()).warns {
			check.Status = api.HealthWarning
			failing[v.Service] = check
		}
	}
	for _, v := range h.original.VIPs {
		wanted := slices.ContainsFunc(h.cluster.hosts, func(o *host) bool { _, has := o.vip(v.Addr()); return has })
		if h.intruders > 0 && wanted { // else it would have a right to the address
			add(intruder, v)
		}
	}
	return all, failing
}

// pooledHealth returns the state of the service that asks for an address. Call it with the mutex held.
func (h *host) pooledHealth(addr netip.Addr) health {
	v, registered := h.vip(addr)
	if !registered || !slices.Contains(v.Require, web.Name) {
		return health{absent: !registered}
	}
	return h.health(h.pooledProbing())
}

// pooledProbing returns what Consul checks of the services that ask a pool. Call it with the mutex held.
func (h *host) pooledProbing() probing { return probing{serviceOf(h.config.Checks[0]), true} }

// agentTimeout ends a request to a frozen agent, as the real client does.
const agentTimeout = 2 * sec

// list reads the host's services as its agent shows them to the token.
func (s services) list(ctx context.Context) (map[string]consul.LocalService, map[string]consul.FailingCheck, error) {
	ctx, cancel := context.WithTimeout(ctx, agentTimeout)
	defer cancel()
	if _, err := s.ServiceInstances(ctx, ""); err != nil {
		return nil, nil, err
	}
	h := s.p.host
	h.cluster.mu.Lock()
	defer h.cluster.mu.Unlock()
	if h.hidden > 0 || h.reloading > 0 {
		return nil, nil, nil
	}
	all, failing := h.registered()
	return all, failing, nil
}

// LocalServices implements discovery.Agent.
func (s services) LocalServices(ctx context.Context) (map[string]consul.LocalService, error) {
	all, _, err := s.list(ctx)
	return all, err
}

// FailingChecks implements discovery.Agent.
func (s services) FailingChecks(ctx context.Context) (map[string]consul.FailingCheck, error) {
	_, failing, err := s.list(ctx)
	return failing, err
}

// Registered implements discovery.Agent.
func (s services) Registered(ctx context.Context, id string) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, agentTimeout)
	defer cancel()
	if _, err := s.ServiceInstances(ctx, id); err != nil {
		return false, err
	}
	h := s.p.host
	h.cluster.mu.Lock()
	defer h.cluster.mu.Unlock()
	all, _ := h.registered()
	_, found := all[id]
	found = found && h.reloading == 0
	if found && h.hidden > 0 {
		return false, api.StatusError{Code: http.StatusForbidden}
	}
	return found, nil
}

// serviceLeaves deregisters the services with a tag on a host, or on all. Where the cluster is otherwise well, another
// service asks for all addresses meanwhile.
func serviceLeaves(c *cluster, f fault) func() {
	var undo []func()
	for _, h := range c.hosts {
		if h != c.at(f) && f.draw%4 == 0 {
			c.judge.again(f, h)
		}
		if h == c.at(f) || f.draw%4 == 0 {
			undo = append(undo, c.reconfigure(h, func(cfg *config.Config) {
				cfg.VIPs = slices.DeleteFunc(cfg.VIPs, func(v config.VIP) bool { return v.Service != "" })
			}))
		}
	}
	if c.theme == followedFaults {
		undo = append(undo, c.count(&c.at(f).intruders))
	}
	return func() {
		for _, f := range slices.Backward(undo) {
			f()
		}
	}
}

// servicesHidden withdraws the permission to read the services of a host.
func servicesHidden(c *cluster, f fault) func() { return c.count(&c.at(f).hidden) }

// consulReload has the Consul agent of a host forget its services and register them again.
func consulReload(c *cluster, f fault) func() { return c.count(&c.hostOrOwner(f).reloading) }

// count counts a fault of a host until the function that it returns is called.
func (c *cluster) count(faults *int) (end func()) {
	add := func(n int) {
		c.mu.Lock()
		defer c.mu.Unlock()
		*faults += n
	}
	add(1)
	return func() { add(-1) }
}
