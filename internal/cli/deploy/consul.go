package deploy

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/operator"
	"github.com/consul-vip/consul-vip/lease/consul"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// Cluster is what an update needs of Consul: [Consul]. A read fails if ACLs may have hidden a part of the answer.
type Cluster interface {
	Keys(ctx context.Context) (*kv.State, error)
	HealthyInstances(ctx context.Context, service string) ([]consul.CatalogInstance, error)
	// DeleteLock deletes the lock of an address, unless that has changed since an index.
	DeleteLock(ctx context.Context, name string, index uint64) error
}

// Consul is the agents' cluster in Consul.
type Consul struct {
	Client *consul.Client
	Prefix string
	// Explain adds to the error of a read what the user can do about it.
	Explain func(error) error
}

// Keys implements [Cluster].
func (c Consul) Keys(ctx context.Context) (*kv.State, error) {
	ctx, cancel := context.WithTimeout(ctx, serverTimeout)
	defer cancel()
	keys, err := operator.New(c.Client, c.Prefix).State(ctx)
	switch {
	case err != nil:
		return nil, c.Explain(err)
	case keys.Filtered:
		return nil, kv.ErrIncomplete
	}
	return keys, nil
}

// HealthyInstances implements [Cluster]. Consul answers a token that lacks a permission with an empty list.
func (c Consul) HealthyInstances(ctx context.Context, service string) ([]consul.CatalogInstance, error) {
	needed := append(consul.ReadServices([]string{service}), consul.Permission{Resource: "node", Access: "read"})
	if lacking, _ := c.Client.Lacking(ctx, needed); lacking != nil {
		return nil, errors.New(strings.Join(consul.Rules(lacking), "; "))
	}
	return c.Client.HealthyInstances(ctx, service)
}

// DeleteLock implements [Cluster].
func (c Consul) DeleteLock(ctx context.Context, name string, index uint64) error {
	ctx, cancel := context.WithTimeout(ctx, serverTimeout)
	defer cancel()
	return operator.New(c.Client, c.Prefix).DeleteLock(ctx, name, index)
}

// catalog tells where services ask for the addresses of pools. It reads each service once, so it serves one look at the cluster.
type catalog struct {
	cluster  Cluster
	services map[string][]consul.CatalogInstance
}

func newCatalog(c Cluster) catalog { return catalog{c, map[string][]consul.CatalogInstance{}} }

// hosts returns the nodes in Consul on which a healthy instance of a service has the tag of an address. service may be empty.
func (c catalog) hosts(ctx context.Context, service, name string) (nodes []string, err error) {
	instances, known := c.services[service]
	if !known && service != "" {
		if instances, err = c.cluster.HealthyInstances(ctx, service); err != nil {
			return nil, fmt.Errorf("reading the service %s: %w", service, err)
		}
		c.services[service] = instances
	}
	wanted, _ := netip.ParseAddr(name)
	for _, i := range instances {
		for _, tag := range i.Tags {
			if addr, err := config.ParseTag(tag); err == nil && addr == wanted {
				nodes = append(nodes, i.Node)
			}
		}
	}
	return nodes, nil
}

// needsOwner reports whether an address should have an owner now. An address of a pool needs none while its service is healthy on no
// host, because a team may stop its service at any time.
func (c catalog) needsOwner(ctx context.Context, u use) (bool, error) {
	hosts, err := c.hosts(ctx, u.service, u.name)
	return u.service == "" || hosts != nil, err
}

// hostsOfPools returns, for each address that a service has from a pool, the nodes on which that service is healthy.
func (c catalog) hostsOfPools(ctx context.Context, keys *kv.State) (nodes map[string][]string, err error) {
	nodes = map[string][]string{}
	for _, name := range keys.Names() {
		if service := keys.Service(name); service != "" {
			if nodes[name], err = c.hosts(ctx, service, name); err != nil {
				return nil, err
			}
		}
	}
	return nodes, nil
}
