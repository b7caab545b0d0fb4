package platform

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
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

// TestNomadPoolTutorial follows the page with the real Traefik and the job of the ingress tutorial. Then it stops and kills Traefik.
func TestNomadPoolTutorial(t *testing.T) {
	traefik := scene.Program(t, lab.Traefik)
	s := newTutorial(t, "guides/pools.md#Run a job with a tag")
	blocks := codeBlocks(t, "start/ingress.md#1. Run Traefik")
	job := slices.IndexFunc(blocks, func(b codeBlock) bool { return strings.HasPrefix(b.text, "# traefik.nomad.hcl\n") })
	s.NotEqual(-1, job, "the ingress tutorial lacks Traefik's job")
	tagged := strings.NewReplacer("/usr/local/bin/traefik", traefik, "service {", "service {\n"+s.files[0]).Replace(blocks[job].text)
	s.NoError(os.WriteFile(filepath.Join(s.dir, "traefik.nomad.hcl"), []byte(tagged), 0o644))
	t.Cleanup(func() { // after a failure
		_, _ = s.nomad.Run(context.Background(), "job", "stop", "-purge", "-no-shutdown-delay", "traefik")
	})
	for _, h := range s.Servers {
		s.Await(traefikScene{s.jobScene}.portFree(h, 80))
		s.Await(traefikScene{s.jobScene}.portFree(h, 8082))
	}

	s.next("echo 'pool")
	s.next("consul-vip job", "vip.hcl", "vip.hcl -binary="+s.ConsulVIP)
	s.Holds(s.Addresses.Unbound())
	s.next("nomad job run traefik")
	owner := s.steady(len(s.Servers))
	s.Equal("OK", s.next("curl"))
	s.Regexp(`10.77.0.100 +held .* traefik`, s.next("consul-vip status"))

	visits, stop := visit(s.Scene, s.Client, fmt.Sprintf("http://%s:8082/ping", s.VIP))
	a, err := s.nomad.Allocation("traefik", "traefik", owner)
	s.NoError(err)
	s.operate("alloc", "stop", a.ID)
	s.TakenOver(owner)
	owner = s.steady(len(s.Servers) - 1) // Nomad does not replace a stopped allocation of a system job
	stop()
	t.Logf("%d answers, at most %v apart", visits.answers, visits.gap)
	s.Zero(visits.refused, "refused connections")
	s.Less(visits.gap, scene.LongestGap, "time without an answer")

	a, err = s.nomad.Allocation("traefik", "traefik", owner)
	s.NoError(err)
	s.operate("alloc", "signal", "-s", "SIGKILL", a.ID)
	s.TakenOver(owner)
	s.operate("job", "stop", "-purge", "traefik")
	s.Await(s.Addresses.Unbound())
	s.Empty(s.commands, "commands of the tutorial that were not run")
}
