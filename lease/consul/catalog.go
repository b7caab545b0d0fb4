package consul

import (
	"context"
	"fmt"
)

// CatalogInstance is an instance of a service on any node of the datacenter.
type CatalogInstance struct {
	Node string
	Tags []string
}

// HealthyInstances returns the instances of a service for which neither their own checks nor their node's checks are critical.
// Consul leaves out the instances whose service or node the token may not read.
func (c *Client) HealthyInstances(ctx context.Context, service string) (healthy []CatalogInstance, err error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	entries, _, err := c.api.Health().Service(service, "", false, query(ctx))
	if err != nil {
		return nil, c.failed(fmt.Sprintf("asking the catalog for the service %q", service), err)
	}
	for _, e := range entries {
		if health := healthOf(e.Checks); health.Reason == "" || health.Warning {
			healthy = append(healthy, CatalogInstance{Node: e.Node.Node, Tags: e.Service.Tags})
		}
	}
	return healthy, nil
}
