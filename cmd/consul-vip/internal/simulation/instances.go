package simulation

import (
	"context"

	"github.com/consul-vip/consul-vip/lease/consul"
)

// ServiceInstances implements health.Services. A host has one instance of each service.
func (s services) ServiceInstances(ctx context.Context, service string) ([]consul.ServiceInstance, error) {
	reason, err := s.ServiceHealth(ctx, service)
	if err != nil || reason == consul.NotRegistered {
		return nil, err
	}
	return []consul.ServiceInstance{{ID: service, Checks: 1, Reason: reason}}, nil
}
