package outage

import (
	"context"
	"syscall"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

const (
	// restartsEnv is how often TestAgentRestart restarts the agent in each way.
	restartsEnv = "INTEGRATION_RESTARTS"
	// agentDown is how long the agent does not run.
	agentDown = 3 * time.Second
)

// TestAgentRestart ends the client agent of the owner's host and starts it again three
// seconds later. That is within the default check_ttl, and nothing moves. Both ways run at
// the same time, each with an owner on a host of its own. They share the host of the
// standby, whose agent keeps running.
func TestAgentRestart(t *testing.T) {
	for i, way := range []struct {
		name string
		end  func(*lab.ConsulAgent) error
	}{
		{"SIGKILL", (*lab.ConsulAgent).Kill},
		{"SIGTERM", func(a *lab.ConsulAgent) error {
			ctx, cancel := context.WithTimeout(context.Background(), scene.Soon)
			defer cancel()
			return a.Stop(ctx)
		}},
	} {
		t.Run(way.name, func(t *testing.T) {
			t.Parallel()
			scene.Tries(t, func(t *testing.T) {
				s := scene.NewWithClients(t)
				procs := s.StartOn(scene.Config{}, s.Servers[i], s.Servers[2])
				ownership := s.Ownership(procs[0])
				for range scene.NumberOf(t, restartsEnv, 1) {
					restartAgent(s, procs[0].Host, way.end)
					s.Pass(scene.CheckTTL + scene.Calm)
					ownership.Unbroken()
					s.Running(procs...)
				}
				s.Traffic.Seen(procs[0].Host)
			})
		})
	}
}

// restartAgent ends the Consul agent of a host and starts it again. It must answer before the check expires.
func restartAgent(s *scene.Scene, h *lab.Host, end func(*lab.ConsulAgent) error) {
	s.T.Helper()
	agent := s.Cluster.Of(h)
	began := time.Now()
	s.NoError(end(agent))
	s.Pass(agentDown - time.Since(began))
	s.NoError(agent.Start())
	// Consul computes for a moment when it starts. Beside other labs that takes seconds, unless it goes first, as on a
	// host of its own. Only root may ask for that.
	_ = syscall.Setpriority(syscall.PRIO_PGRP, agent.PID(), -20)
	s.Await(scene.Expect("the agent of "+h.Name+" to answer", func() error {
		_, err := agent.API.Agent().Self()
		return err
	}))
	back := time.Now()
	_ = syscall.Setpriority(syscall.PRIO_PGRP, agent.PID(), 0)
	s.T.Logf("the agent was away for %v", back.Sub(began))
	if back.Sub(began) > scene.CheckTTL-time.Second/2 { // the last refresh may be that old
		s.Missed("Consul to start", began.Add(agentDown), back)
	}
}
