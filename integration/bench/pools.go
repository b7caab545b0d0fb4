package main

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
)

const (
	// poolsName is how -only names the measurement.
	poolsName = "pools"
	// poolServices is the number of services on the host, each with a tag and a check.
	poolServices = 500
	// poolLatecomers is how many of them become healthy one by one, after the others have their addresses.
	poolLatecomers = 5
	// poolIdle is how long the CPU is measured, after calmTime: one round of announcements.
	poolIdle = 10 * time.Second
	// poolTimeout is how long the whole measurement may take.
	poolTimeout = 3 * time.Minute
)

// poolCosts are what the same addresses cost in vip blocks and from a pool.
type poolCosts struct {
	blocks, pool []float64       // percent of a core: of the instance, and of its Consul agent
	waits        []time.Duration // from a service's health until its address is bound
	failed       int             // 1 if it could not be measured
}

// poolTrial is one host with many services.
type poolTrial struct {
	*benchLab
	poolCosts
	agent *lab.ConsulAgent
	addrs []netip.Addr
}

// measuresPools reports whether the command line names the measurement.
func (o options) measuresPools() bool { return o.wants(poolSection) && o.selects(standard, poolsName) }

// measurePools measures one instance that owns all addresses. The services are registered in both cases.
func (b *bench) measurePools(ctx context.Context) poolCosts {
	if !b.measuresPools() {
		return poolCosts{}
	}
	ctx, cancel := context.WithTimeoutCause(ctx, poolTimeout, errNotDone)
	defer cancel()
	t := &poolTrial{addrs: scaleAddrs(poolServices)}
	err := b.inLab(ctx, lab.Clients.Cluster(), poolsName, func(l *benchLab) error {
		t.benchLab, t.agent = l, l.Cluster.Of(l.Servers[0])
		return t.measure(ctx)
	})
	if err != nil {
		b.logf("    FAILED: %v", err)
		return poolCosts{failed: 1}
	}
	b.logf("    %+v", t.poolCosts)
	return t.poolCosts
}

// measure registers the services, and runs an instance with a pool and then one with blocks.
func (t *poolTrial) measure(ctx context.Context) (err error) {
	for i, addr := range t.addrs {
		check := &api.AgentServiceCheck{CheckID: addr.String(), TTL: "1h", Status: api.HealthPassing}
		if i < poolLatecomers {
			check.Status = api.HealthCritical
		}
		if err := t.agent.API.Agent().ServiceRegister(&api.AgentServiceRegistration{
			ID: addr.String(), Name: fmt.Sprint("web-", i), Tags: []string{"consul-vip.address=" + addr.String()}, Check: check,
		}); err != nil {
			return err
		}
	}
	pool := fmt.Sprintf("log_json = true\npool \"all\" { addresses = [\"%s-%s\"] }\n", t.addrs[0], t.addrs[poolServices-1])
	t.pool, err = t.run(ctx, pool, t.addrs[:poolLatecomers])
	if err == nil {
		t.blocks, err = t.run(ctx, scaleHCL(t.addrs), nil)
	}
	return err
}

// run runs an instance, heals the latecomers, and returns the CPU that is used at rest.
func (t *poolTrial) run(ctx context.Context, hcl string, latecomers []netip.Addr) ([]float64, error) {
	p, err := t.StartAgent(t.agent.Host, "pools.hcl", hcl)
	if err != nil {
		return nil, err
	}
	defer func() {
		_ = p.Signal(syscall.SIGTERM)
		_, _ = p.Wait(ctx)
	}()
	if _, err := awaitBound(ctx, time.Time{}, t.addrs[len(latecomers):], p); err != nil {
		return nil, err
	}
	for i, addr := range latecomers {
		if err := t.heal(ctx, addr, time.Duration(i)*time.Second/poolLatecomers); err != nil {
			return nil, err
		}
	}
	if err := lab.Sleep(ctx, calmTime); err != nil {
		return nil, err
	}
	used, err := usageDuring(ctx, poolIdle, []int{p.PID()}, []int{t.agent.PID()})
	if err != nil {
		return nil, err
	}
	return []float64{used[0].cpu, used[1].cpu}, nil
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
		bound, err := t.agent.Host.Bound()
		if err == nil && !slices.Contains(bound, addr) {
			err = fmt.Errorf("%s is not bound", addr)
		}
		return err
	})
	t.waits = append(t.waits, time.Since(began))
	return err
}

// section returns the section of the page.
func (c poolCosts) section() string {
	if c.failed > 0 {
		return poolSection.heading() + "\nThe measurement failed.\n"
	}
	if len(c.blocks) == 0 {
		return ""
	}
	return poolSection.heading() + fmt.Sprintf(poolsText, poolServices,
		c.blocks[0], c.pool[0], c.blocks[1], c.pool[1], spread(c.waits, ms), len(c.waits))
}

const poolsText = `
One host has %d services, and owns their addresses.

| CPU, %% | in vip blocks | from a pool |
| --- | --- | --- |
| consul-vip | %.2f | %.2f |
| its Consul agent | %.2f | %.2f |

A pool bound the address of a service %s ms after the service became healthy (%d).
`
