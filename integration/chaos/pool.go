package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// askedFirst and askedSecond are the numbers of the addresses that services ask for, one of each family.
const askedFirst, askedSecond = 6, 7

func asked(i int) bool { return i == askedFirst || i == askedSecond }

func serviceOf(i int) string { return fmt.Sprint("asks-", i) }

// pool returns the block for an address that a service asks for. It always has an owner, like the others.
func pool(i int, lines ...string) string {
	return fmt.Sprintf("pool %q {\n  addresses = [%q]\n  when_none_fit = \"keep\"\n  %s}\n", serviceOf(i), vipOf(i), strings.Join(lines, "\n"))
}

// register registers the service that asks for an address. It waits for an agent that is down.
func register(ctx context.Context, a *lab.ConsulAgent, i int) error {
	service := &api.AgentServiceRegistration{Name: serviceOf(i), Tags: []string{"consul-vip.address=" + vipOf(i).String()}}
	return lab.Await(ctx, func() error { return a.API.Agent().ServiceRegister(service) })
}

// deregister has the service that asks for an address leave a node for a time.
func (l *chaosLab) deregister(ctx context.Context, f Fault, n *node) error {
	a := l.Cluster.Of(n.Host)
	err := a.API.Agent().ServiceDeregister(serviceOf(f.VIP))
	f.last(ctx)
	if failed := register(ctx, a, f.VIP); failed != nil || err == nil {
		return failed
	}
	return fmt.Errorf("%w: %w", errNoTarget, err)
}
