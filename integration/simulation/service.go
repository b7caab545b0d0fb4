package simulation

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"syscall"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/lease/consul"
)

// web and store are the services behind the addresses, and the checks that ask for them.
// web counts at once, store only if several runs agree.
var (
	web   = config.Check{Name: "web", Service: "web", Interval: sec, Timeout: 500 * ms, Rise: 1, Fall: 1}
	store = config.Check{Name: "store", Service: "store", Interval: 500 * ms, Timeout: 200 * ms, Rise: 2, Fall: 3}
)

// services tells a process the health of its host's services.
type services struct{ p *process }

var errAgentAway = &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}

// ServiceInstances implements health.Services. The agent of a host answers without its
// servers, and has one instance of each service.
func (s services) ServiceInstances(ctx context.Context, service string) ([]consul.ServiceInstance, error) {
	if err := s.p.gate.pass(); err != nil {
		return nil, err
	}
	h := s.p.host
	switch runs, frozen := h.consul.Runs(); {
	case frozen:
		<-ctx.Done()
		return nil, context.Cause(ctx)
	case !runs:
		return nil, errAgentAway
	}
	h.cluster.mu.Lock()
	defer h.cluster.mu.Unlock()
	if h.reloading > 0 {
		return nil, nil
	}
	return []consul.ServiceInstance{{ID: service, Checks: 1, Reason: h.failure(service)}}, nil
}

// failure returns why a service of the host is not fit, or nothing. Call it with the mutex held.
func (h *host) failure(service string) string {
	if service == h.broken && service != "" {
		return "the service is broken"
	}
	return h.dead[service]
}

// isFit reports whether all services are fit that the host requires for an address. Call
// it with the mutex held.
func (h *host) isFit(v config.VIP) bool {
	return !slices.ContainsFunc(h.config.Checks, func(c config.Check) bool {
		return slices.Contains(v.Require, c.Name) && h.failure(c.Service) != ""
	})
}

// checkedServices returns the services that the host's own checks test for an address. Call it with the mutex held.
func (h *host) checkedServices(addr netip.Addr) (services []string) {
	v, _ := h.vip(addr)
	if v.Service != "" { // Consul checks the service that has asked a pool
		_, v.Require = splitRequired(v)
	}
	for _, c := range h.config.Checks {
		if slices.Contains(v.Require, c.Name) {
			services = append(services, c.Service)
		}
	}
	return services
}
