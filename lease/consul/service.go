package consul

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"syscall"
	"time"

	"github.com/hashicorp/consul/api"
)

// Service is how the process is known to its local agent: a service with one TTL
// check of the same id. It must be a service's check: a critical check of the node
// would take all services of the node out of discovery.
type Service struct {
	ID      string // the ID of the service and of its check
	Name    string
	Version string        // shown in the service's metadata, as Prefix is
	Prefix  string        // the prefix of the keys; with the datacenter, it tells clusters apart
	TTL     time.Duration // the time within which the check must be refreshed
	Endpoint
}

// Endpoint is where a service can be reached. The zero Endpoint stands for a service that cannot be reached.
type Endpoint struct {
	Address string // empty for the node's address
	Port    int
	Tags    []string
}

// Register registers the service with the local agent.
func (c *Client) Register(ctx context.Context, s Service) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	err := c.api.Agent().ServiceRegisterOpts(&api.AgentServiceRegistration{
		ID:   s.ID,
		Name: s.Name,
		Meta: map[string]string{"version": s.Version, "prefix": s.Prefix},

		Address: s.Address,
		Port:    s.Port,
		Tags:    s.Tags,

		Namespace: c.tenancy.Namespace,
		Partition: c.tenancy.Partition,
		Check: &api.AgentServiceCheck{
			CheckID: s.ID,
			Name:    "consul-vip is alive",
			TTL:     s.TTL.String(),
			// After a crash nothing else removes the service.
			DeregisterCriticalServiceAfter: "1m",
			// Start as passing. If the service is registered again with an agent that has lost its state, even a moment of
			// being critical would end the session.
			Status: api.HealthPassing,
		},
	}, api.ServiceRegisterOpts{}.WithContext(ctx))
	if err != nil {
		return c.failed(fmt.Sprintf("registering service %q", s.ID), err)
	}
	return nil
}

// PassCheck refreshes the service's check. The output never changes, so the agent
// does not write it to the catalog, which would cost a Raft entry.
func (c *Client) PassCheck(ctx context.Context, id string, timeout time.Duration) error {
	return c.updateCheck(ctx, id, api.HealthPassing, timeout)
}

// WarnCheck gives the service's check the status "warning", which ends no session.
func (c *Client) WarnCheck(ctx context.Context, id string, timeout time.Duration) error {
	return c.updateCheck(ctx, id, api.HealthWarning, timeout)
}

func (c *Client) updateCheck(ctx context.Context, id, status string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := c.api.Agent().UpdateTTLOpts(id, "alive", status, query(ctx)); err != nil {
		return c.failed(fmt.Sprintf("refreshing check %q", id), err)
	}
	return nil
}

// UnknownCheck reports whether err means that the agent does not know the check,
// for example because it lost its state.
func UnknownCheck(err error) bool { return HTTPStatus(err) == http.StatusNotFound }

// NobodyListens reports whether err means that there is no agent at the address.
func NobodyListens(err error) bool {
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.ENOENT) // ENOENT means that a unix socket is missing
}

// Deregister removes the service and its check from the local agent. The request has no deadline besides that of ctx.
func (c *Client) Deregister(ctx context.Context, id string) error {
	if err := c.api.Agent().ServiceDeregisterOpts(id, query(ctx)); err != nil {
		return c.failed(fmt.Sprintf("deregistering service %q", id), err)
	}
	return nil
}
