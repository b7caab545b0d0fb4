package integration

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// refuseNomadClients makes Nomad's server unreachable for its clients, but not for the operator.
const refuseNomadClients = "table inet nomad { chain in { type filter hook input priority 0; tcp dport 4647 reject with tcp reset; }; }\n"

// TestMissedHeartbeats cuts Nomad's clients off from their server until it notices. No agent may be stopped
// when they return, and a later update must still reach each of them.
func TestMissedHeartbeats(t *testing.T) {
	needsNomad(t)
	t.Parallel()
	w := ownLab(t, lab.ClusterConfig{})
	file := adapted(t, filepath.Join(jobFiles(t), "consul-vip-raw-exec.nomad.hcl"))
	nomad := ownNomad(t, lab.NomadConfig{}, w.Servers...)
	s := newSceneIn(t, w).withJob(nomad, file)
	s.vars = append(s.vars, fmt.Sprintf("-var=vips=[%q]", s.vip))
	s.submit("-detach")
	owner := s.ready()
	events, before := s.monitor(owner), s.allocationIDs()

	server := s.Servers[0]
	s.NoError(server.Filter(t.Context(), refuseNomadClients))
	s.awaitWithin(4*soon, s.outOfTouch(server))
	s.NoError(server.Filter(t.Context(), "delete table inet nomad\n"))
	s.awaitWithin(4*soon, s.complete())
	s.pass(calm)
	s.Equal(before, s.allocationIDs(), "the allocations that run")
	s.holds(removed(events, s.vip, false))
	s.noLongGap()

	s.each("the job is updated", s.update)
}

// allocationIDs returns the allocation that is meant to run on each host.
func (s *jobScene) allocationIDs() (ids []string) {
	s.t.Helper()
	for _, h := range s.Servers {
		ids = append(ids, s.allocation(h).ID)
	}
	return ids
}

// outOfTouch is met when Nomad's server counts no allocation on another host as running.
func (s *jobScene) outOfTouch(server *lab.Host) condition {
	return condition{"Nomad to miss the heartbeats", func() error {
		allocs, err := s.nomad.Allocations(job)
		for _, a := range allocs {
			if a.NodeName != server.Name && a.ClientStatus == "running" {
				return fmt.Errorf("a running allocation on %s", a.NodeName)
			}
		}
		return err
	}}
}
