package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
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

// withoutService deregisters the service that asks for an address on a node while last runs.
func (l *chaosLab) withoutService(ctx context.Context, n *node, i int, last func()) error {
	err := n.consul.API.Agent().ServiceDeregister(serviceOf(i))
	if err == nil {
		last()
	}
	if failed := register(ctx, n.consul, i); failed != nil || err == nil {
		return failed
	}
	return fmt.Errorf("%w: %w", errNoTarget, err)
}

// serviceLeavesAlone reports whether nothing else happens while a service leaves.
func (g Group) serviceLeavesAlone() bool {
	return len(g.Faults) == 1 && g.Faults[0].Kind == ServiceLeaves
}

// followService is allFaults for a service that leaves alone. It leaves the owner, and the address must go too.
func (r *run) followService(ctx context.Context, g Group) (noTarget map[int]bool, err error) {
	if err := r.settle(ctx); err != nil {
		return nil, err
	}
	f := g.Faults[0]
	owner, err := r.lab.ownerOf(vipOf(f.VIP))
	if err == nil {
		r.journal.note("FAULT", "%s begins, on %s", f, owner.Name)
		r.excuse(f, ownerLimit)
		err = r.lab.withoutService(ctx, owner, f.VIP, func() { r.awaitGone(ctx, vipOf(f.VIP), owner) })
		r.journal.note("FAULT", "%s is over: %v", f, err)
		r.excuse(f, ownerLimit)
	}
	if errors.Is(err, errNoTarget) {
		return map[int]bool{f.Number: true}, nil
	}
	return nil, err
}

// awaitGone waits until a node whose service has left does not have the address any more.
func (r *run) awaitGone(ctx context.Context, vip netip.Addr, n *node) {
	limited, cancel := context.WithTimeout(ctx, ownerLimit)
	defer cancel()
	err := lab.Await(limited, func() error {
		bound, err := r.lab.bound()
		if err == nil && slices.Contains(bound[vip], n.Name) {
			err = fmt.Errorf("%s still has %s", n.Name, vip)
		}
		return err
	})
	if err != nil && ctx.Err() == nil {
		r.violated("follows its service", "%v after the service has left: %v", ownerLimit, err)
	}
}
