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

// web and store are the checks of the services behind the addresses. Consul checks web, so it counts at once. A command checks
// store, which counts only if several runs agree.
var web, store = shipped.Checks[0], shipped.Checks[1]

// probeProgram is the program of a local check. Its argument is the service.
const probeProgram = "probe"

// locally returns a check that tests the same service by a command, and so needs no Consul agent.
func locally(c config.Check) config.Check {
	local := store
	local.Name, local.Command = c.Name, []string{probeProgram, serviceOf(c)}
	return local
}

// tuned returns a check with timings of an operator's own. That of store then asks Consul, because it bears a hiccup anyway.
func tuned(c config.Check) config.Check {
	if c.Name == web.Name {
		c.Timeout, c.Rise, c.Fall = 500*ms, 1, 1
		return c
	}
	return config.Check{Name: c.Name, Service: serviceOf(c), Interval: 500 * ms, Timeout: 200 * ms, Rise: 2, Fall: 3}
}

func isLocal(c config.Check) bool { return c.Service == "" }

// serviceOf returns the service that a check tests.
func serviceOf(c config.Check) string {
	if isLocal(c) {
		return c.Command[1]
	}
	return c.Service
}

// drawLocalCheck lets a command check web in a third of the clusters.
func drawLocalCheck(draw *rand.Rand, cfg *config.Config) {
	if draw.IntN(3) == 0 {
		cfg.Checks[0] = locally(web)
	}
}

// runProgram runs the command of a check or of a hook.
func (p *process) runProgram(ctx context.Context, s command.Spec) command.Result {
	if s.Args[0] != probeProgram {
		return p.diary.run(ctx, s.Args, s.Env)
	}
	if err := p.gate.pass(); err != nil {
		return command.Result{Err: err}
	}
	p.host.cluster.mu.Lock()
	defer p.host.cluster.mu.Unlock()
	if reason := p.host.failure(s.Args[1]); reason != "" {
		return command.Result{Err: errors.New(reason)}
	}
	if s.Args[1] == provider {
		p.host.attach(netip.MustParseAddr(toldBy(s.Env)["ADDRESS"]))
	}
	return command.Result{}
}

// services tells a process the health of its host's services.
type services struct {
	p      *process
	client *consul.Client // the one that watches the keys
}

// Absences implements health.Services and discovery.Agent.
func (s services) Absences() int64 { return s.client.Absences() }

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
	if h.warns(service) {
		return []consul.ServiceInstance{{ID: service, Checks: 1, Reason: "its check is warning", Warning: true}}, nil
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

// A probing is how a check looks at a service. It sees failures, and if it asks Consul warnings too.
type probing struct {
	service string
	consul  bool
}

var allProbings = []probing{{web.Name, false}, {web.Name, true}, {store.Name, false}, {store.Name, true}}

// probings returns what decides the host's fitness for an address. Call it with the mutex held.
func (h *host) probings(addr netip.Addr) (all []probing) {
	for _, c := range h.ownChecks(addr) {
		all = append(all, probing{serviceOf(c), !isLocal(c)})
	}
	if v, _ := h.vip(addr); v.Service != "" && slices.Contains(v.Require, web.Name) {
		all = append(all, h.pooledProbing())
	}
	return all
}

// A health is the state of a service, as a check sees it.
type health struct{ dead, warns, absent bool }

// health returns the state of a service of the host. Call it with the mutex held.
func (h *host) health(a probing) health {
	return health{dead: h.failure(a.service) != "", warns: a.consul && h.warns(a.service)}
}

// asksConsul reports whether the host needs its Consul agent to know that it is fit for an address. Call it with the mutex held.
func (h *host) asksConsul(addr netip.Addr) bool {
	v, _ := h.vip(addr)
	return v.Service != "" || slices.ContainsFunc(h.ownChecks(addr), func(c config.Check) bool { return !isLocal(c) })
}
