package platform

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// steady waits until Traefik runs on n hosts and no other, and each of them contends as fit. It returns the owner.
func (s *tutorial) steady(n int) *lab.Host {
	s.T.Helper()
	s.AwaitWithin(2*scene.Soon, scene.Expect(fmt.Sprintf("%d fit hosts", n), func() error {
		allocs, err := s.nomad.Allocations("traefik")
		running := 0
		for _, a := range allocs {
			switch {
			case a.DesiredStatus == "run":
				running++
				err = errors.Join(err, a.Running(), s.Store.MemberWith(s.HostNamed(a.NodeName), s.VIP, 100).Seen())
			case a.ClientStatus == "running":
				err = errors.Join(err, errors.New("an allocation still stops on "+a.NodeName))
			}
		}
		if running != n {
			return fmt.Errorf("%d allocations", running)
		}
		return err
	}))
	return s.Owner()
}

// TestNomadPoolTutorial follows the tutorial with the real Traefik.
func TestNomadPoolTutorial(t *testing.T) {
	traefik := scene.Program(t, lab.Traefik)
	s := newTutorial(t, "guides/pools.md#Run a job with a tag")
	s.env = append(s.env, "NOMAD_VAR_traefik="+traefik)
	s.NoError(os.WriteFile(filepath.Join(s.dir, "traefik.nomad.hcl"), []byte(s.files[0]), 0o644))
	t.Cleanup(func() { // after a failure
		_, _ = s.nomad.Run(context.Background(), "job", "stop", "-purge", "-no-shutdown-delay", "traefik")
	})
	for _, h := range s.Servers {
		s.Await(traefikScene{s.jobScene}.portFree(h, 80))
	}

	s.next("echo 'pool")
	s.next("consul-vip job", "vip.hcl", "vip.hcl -binary="+s.ConsulVIP)
	s.Holds(s.Addresses.Unbound())
	s.next("nomad job run traefik")
	s.steady(2)
	s.Equal("OK", s.next("curl"))
	s.Regexp(`10.77.0.100 +held .* traefik`, s.next("consul-vip status"))

	visits, stop := visit(s.Scene, s.Client, fmt.Sprintf("http://%s/ping", s.VIP))
	s.next("nomad job run -var log_level")
	owner := s.steady(2)
	node, err := s.nomad.NodeID(owner)
	s.NoError(err)
	t.Cleanup(func() { _, _ = s.nomad.Run(context.Background(), "node", "drain", "-disable", "-yes", node) }) // after a failure
	s.next("nomad node drain -enable", "NODE", node)
	s.NotEqual(owner.Name, s.steady(2).Name)
	s.next("nomad node drain -disable", "NODE", node)
	s.next("nomad job scale")
	owner = s.steady(3)
	stop()
	t.Logf("%d answers, at most %v apart", visits.answers, visits.gap)
	s.Zero(visits.refused, "refused connections")
	s.Less(visits.gap, scene.LongestGap, "time without an answer")

	a, err := s.nomad.Allocation("traefik", "traefik", owner)
	s.NoError(err)
	s.next("nomad alloc signal", "ALLOC", a.ID)
	s.TakenOver(owner)
	s.next("nomad job stop")
	s.Await(s.Addresses.Unbound())
	s.Empty(s.commands, "commands of the tutorial that were not run")
}
