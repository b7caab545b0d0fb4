package simulation

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"syscall"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/system/command"
	"github.com/consul-vip/consul-vip/lease/consul"
)

// web and store are the services behind the addresses, and the checks that ask for them.
// web counts at once, store only if several runs agree.
var (
	web   = config.Check{Name: "web", Service: "web", Interval: sec, Timeout: 500 * ms, Rise: 1, Fall: 1}
	store = config.Check{Name: "store", Service: "store", Interval: 500 * ms, Timeout: 200 * ms, Rise: 2, Fall: 3}
)

// probeProgram is the program of a local check. Its argument is the service.
const probeProgram = "probe"

// locally returns a check that tests the same service by a command, and so needs no Consul agent.
func locally(c config.Check) config.Check {
	c.Command, c.Service = []string{probeProgram, c.Service}, ""
	return c
}

func isLocal(c config.Check) bool { return c.Service == "" }

// serviceOf returns the service that a check tests.
func serviceOf(c config.Check) string {
	if isLocal(c) {
		return c.Command[1]
	}
	return c.Service
}

// drawLocalChecks makes each check a local one in half of the clusters.
func drawLocalChecks(draw *rand.Rand, cfg *config.Config) {
	for i, c := range cfg.Checks {
		if draw.IntN(2) == 0 {
			cfg.Checks[i] = locally(c)
		}
	}
}

// runProgram runs the command of a check or of a hook.
func (p *process) runProgram(ctx context.Context, args, env []string) command.Result {
	if args[0] != probeProgram {
		return p.diary.run(ctx, args, env)
	}
	if err := p.gate.pass(); err != nil {
		return command.Result{Err: err}
	}
	p.host.cluster.mu.Lock()
	defer p.host.cluster.mu.Unlock()
	if reason := p.host.failure(args[1]); reason != "" {
		return command.Result{Err: errors.New(reason)}
	}
	return command.Result{}
}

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
		return slices.Contains(v.Require, c.Name) && h.failure(serviceOf(c)) != ""
	})
}

// ownChecks returns the checks that the host's process runs for an address. Call it with the mutex held.
func (h *host) ownChecks(addr netip.Addr) []config.Check {
	v, _ := h.vip(addr)
	if v.Service != "" { // Consul checks the service that has asked a pool
		_, v.Require = splitRequired(v)
	}
	return slices.DeleteFunc(slices.Clone(h.config.Checks), func(c config.Check) bool { return !slices.Contains(v.Require, c.Name) })
}

// checkedServices returns the services that the host's own checks test for an address. Call it with the mutex held.
func (h *host) checkedServices(addr netip.Addr) (services []string) {
	for _, c := range h.ownChecks(addr) {
		services = append(services, serviceOf(c))
	}
	return services
}

// asksConsul reports whether the host needs its Consul agent to know that it is fit for an address. Call it with the mutex held.
func (h *host) asksConsul(addr netip.Addr) bool {
	v, _ := h.vip(addr)
	return v.Service != "" || slices.ContainsFunc(h.ownChecks(addr), func(c config.Check) bool { return !isLocal(c) })
}

// probes reports whether a local check of the host tests a service. Call it with the mutex held.
func (h *host) probes(service string) bool {
	return slices.ContainsFunc(h.config.Checks, func(c config.Check) bool { return isLocal(c) && serviceOf(c) == service })
}
