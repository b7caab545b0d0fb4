package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
)

const (
	// poolsKey is how -only names the measurement.
	poolsKey = "consul-vip/pools"
	// poolServices is the number of services on the host, each with a tag and a check.
	poolServices = 500
	// poolLatecomers is how many of them become healthy one by one, after the others have their addresses.
	poolLatecomers = 10
	// poolRest lets the first announcements end, and poolWatch is how long the CPU is measured then.
	poolRest, poolWatch = 10 * time.Second, 30 * time.Second
)

// poolCosts are what the same addresses cost in vip blocks and from a pool.
type poolCosts struct {
	blocks, pool []float64       // percent of a core: of the instance, and of its Consul agent
	waits        []time.Duration // from a service's health until its address is bound
}

// poolTrial is one host with many services.
type poolTrial struct {
	*benchLab
	poolCosts
	agent *lab.ConsulAgent
	addrs []netip.Addr
}

// measurePools measures one instance that owns all addresses. The services are registered in both cases.
func (b *benchLab) measurePools(ctx context.Context) (_ poolCosts, err error) {
	t := &poolTrial{benchLab: b, agent: b.Cluster.Of(b.Servers[0]), addrs: scaleAddrs(poolServices)}
	defer func() {
		for _, addr := range t.addrs {
			err = errors.Join(err, t.agent.API.Agent().ServiceDeregister(addr.String()))
		}
	}()
	for i, addr := range t.addrs {
		check := &api.AgentServiceCheck{CheckID: addr.String(), TTL: "1h", Status: api.HealthPassing}
		if i < poolLatecomers {
			check.Status = api.HealthCritical
		}
		if err := t.agent.API.Agent().ServiceRegister(&api.AgentServiceRegistration{
			ID: addr.String(), Name: fmt.Sprint("web-", i), Tags: []string{"consul-vip.address=" + addr.String()}, Check: check,
		}); err != nil {
			return poolCosts{}, err
		}
	}
	pool := fmt.Sprintf("log_json = true\npool \"all\" { addresses = [\"%s-%s\"] }\n", t.addrs[0], t.addrs[poolServices-1])
	if t.pool, err = t.run(ctx, pool, t.addrs[:poolLatecomers]); err == nil {
		t.blocks, err = t.run(ctx, scaleHCL(t.addrs), nil)
	}
	b.logf("pools: %+v", t.poolCosts)
	return t.poolCosts, err
}

// run runs an instance, heals the latecomers, and returns the CPU that is used at rest.
func (t *poolTrial) run(ctx context.Context, hcl string, latecomers []netip.Addr) ([]float64, error) {
	p, err := t.StartAgent(t.agent.Host, "pools.hcl", "consul { prefix = \"pools\" }\n"+hcl)
	if err != nil {
		return nil, err
	}
	defer func() {
		_ = p.Signal(syscall.SIGTERM)
		_, _ = p.Wait(ctx)
	}()
	if err := lab.Await(ctx, func() error { return allActive(p, poolServices-len(latecomers)) }); err != nil {
		return nil, err
	}
	for i, addr := range latecomers {
		if err := t.heal(ctx, addr, time.Duration(i)*time.Second/poolLatecomers); err != nil {
			return nil, err
		}
	}
	if err := lab.Sleep(ctx, poolRest); err != nil {
		return nil, err
	}
	return cpuDuring(func() error { return lab.Sleep(ctx, poolWatch) }, p, t.agent)
}

// heal makes a service healthy after a pause, which shifts that against the polls, and waits for its address.
func (t *poolTrial) heal(ctx context.Context, addr netip.Addr, pause time.Duration) error {
	if err := lab.Sleep(ctx, pause); err != nil {
		return err
	}
	began := time.Now()
	if err := t.agent.API.Agent().UpdateTTL(addr.String(), "", api.HealthPassing); err != nil {
		return err
	}
	err := lab.Await(ctx, func() error {
		owns, err := t.agent.Host.Owns(ctx, addr)
		if err == nil && !owns {
			err = fmt.Errorf("%s is not bound", addr)
		}
		return err
	})
	t.waits = append(t.waits, time.Since(began))
	return err
}

// section returns the section of the page.
func (c poolCosts) section() string {
	if len(c.blocks) == 0 {
		return ""
	}
	waits := slices.Sorted(slices.Values(c.waits))
	var b strings.Builder
	fmt.Fprintf(&b, poolsText, poolServices, poolWatch/time.Second)
	for i, name := range []string{"consul-vip", "its Consul agent"} {
		fmt.Fprintf(&b, "| CPU of %s | %.2f %% of a core | %.2f %% |\n", name, c.blocks[i], c.pool[i])
	}
	fmt.Fprintf(&b, "| from healthy to bound, %d services | | %.0f ms, at most %.0f ms |\n",
		len(waits), inMilliseconds(waits[len(waits)/2]), inMilliseconds(waits[len(waits)-1]))
	return b.String()
}

const poolsText = `
## Cost of a pool

One host has %d services, each with a tag and a check, and owns their addresses. The CPU is measured for %d s at rest.

| | in vip blocks | from a pool |
| --- | --- | --- |
`
