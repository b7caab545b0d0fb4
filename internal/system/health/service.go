package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/lease/consul"
)

const (
	// restartGrace is how long a Consul agent that has restarted may need to check a service again. It covers the usual
	// interval of 10 s. Until then the agent reports the service as critical.
	restartGrace = 15 * time.Second
	// settleTime is how long a registration may be incomplete. During "consul reload" the agent removes all services
	// and checks and adds them again, and Nomad registers a service before its checks.
	settleTime = 500 * time.Millisecond
)

// errIncomplete means that an instance or a check has just disappeared, and may be back after settleTime.
var errIncomplete = fmt.Errorf("%w: the Consul agent may be reloading", errNoResult)

// Services lists the instances of a service on the local Consul agent: *consul.Client. An error says nothing of the
// service.
type Services interface {
	ServiceInstances(ctx context.Context, service string) ([]consul.ServiceInstance, error)
}

// consulService is the state of a check that asks the local Consul agent.
type consulService struct {
	agent Services
	name  string

	known      map[string]instance // by ID, from the latest answer that counted
	fit        bool                // the result of that answer
	restarted  bool                // a request has failed since
	doubtSince time.Time           // when the first answer came that did not count; zero if the latest one did
}

// instance is what the check remembers of an instance.
type instance struct {
	checks       int
	healthySince time.Time // zero while it is not healthy
	established  bool      // it has been healthy for settleTime, at some time
}

// check asks the agent once. An answer that a restart or a reload of the agent would explain is no result, for a limited
// time. A failed request does not start that time again, so an agent that fails now and then is still believed.
func (s *consulService) check(ctx context.Context) error {
	instances, err := s.agent.ServiceInstances(ctx, s.name)
	if err != nil {
		s.restarted = true
		return fmt.Errorf("%w: %w", errNoResult, err)
	}
	now, reason := time.Now(), s.reason(instances)
	if s.doubtSince.IsZero() {
		s.doubtSince = now
	}
	switch doubted := now.Sub(s.doubtSince); {
	case doubted < restartGrace && reason != "" && s.fit && s.restarted:
		return errNoResult
	case doubted < settleTime && s.lacksSome(instances):
		return errIncomplete
	}
	s.remember(instances, now)
	s.fit, s.restarted, s.doubtSince = reason == "", false, time.Time{}
	if reason != "" {
		return errors.New(reason)
	}
	return nil
}

// reason returns why the service is not fit, or "". The worst instance decides. But one that has never been healthy,
// such as a canary that is starting, does not count beside a healthy one.
func (s *consulService) reason(instances []consul.ServiceInstance) (reason string) {
	if len(instances) == 0 {
		return fmt.Sprintf("service %q is not registered with this host's Consul agent", s.name)
	}
	anyHealthy := slices.ContainsFunc(instances, func(i consul.ServiceInstance) bool { return i.Reason == "" })
	for _, i := range instances {
		if !anyHealthy || s.known[i.ID].established {
			reason = cmp.Or(reason, i.Reason)
		}
	}
	return reason
}

// lacksSome reports whether a known instance, or one of its checks, is missing.
func (s *consulService) lacksSome(instances []consul.ServiceInstance) bool {
	complete := 0
	for _, i := range instances {
		if before, ok := s.known[i.ID]; ok && i.Checks >= before.checks {
			complete++
		}
	}
	return complete < len(s.known)
}

func (s *consulService) remember(instances []consul.ServiceInstance, now time.Time) {
	known := make(map[string]instance, len(instances))
	for _, i := range instances {
		before := s.known[i.ID]
		next := instance{checks: i.Checks, established: before.established}
		if i.Reason == "" {
			next.healthySince = cmp.Or(before.healthySince, now)
			next.established = next.established || now.Sub(next.healthySince) >= settleTime
		}
		known[i.ID] = next
	}
	s.known = known
}
