package consul

import (
	"cmp"
	"context"
)

// ServiceHealth returns why a service on the local agent is not fit, in one line, or "" if it has instances and all
// are fit. An error says nothing of the service.
//
// Deprecated: Use [Client.ServiceInstances], which tells the instances apart.
func (c *Client) ServiceHealth(ctx context.Context, service string) (reason string, err error) {
	instances, err := c.ServiceInstances(ctx, service)
	if err == nil && len(instances) == 0 {
		return NotRegistered, nil
	}
	for _, i := range instances {
		if !i.Warning {
			reason = cmp.Or(reason, i.Reason)
		}
	}
	return reason, err
}
