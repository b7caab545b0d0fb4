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

// steady waits until the job runs on n hosts and no other, and each of them contends as fit. It returns the owner.
func (s *tutorial) steady(n int) *lab.Host {
	s.T.Helper()
	s.AwaitWithin(2*scene.Soon, scene.Expect(fmt.Sprintf("%d fit hosts", n), func() error {
		allocs, err := s.nomad.Allocations("hello")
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

// TestNomadPoolTutorial follows the page. Then it stops one instance of the page's job, kills one, and stops the job.
func TestNomadPoolTutorial(t *testing.T) {
	const instances = 2
	s := newTutorial(t, "guides/pools.md#Run a job with a tag")
	s.NoError(os.WriteFile(filepath.Join(s.dir, "hello.nomad.hcl"), []byte(s.files[0]), 0o644))
	t.Cleanup(func() { // after a failure
		_, _ = s.nomad.Run(context.Background(), "job", "stop", "-purge", "-no-shutdown-delay", "hello")
	})

	s.next("echo 'pool")
	s.next("consul-vip deploy", "vip.hcl", "vip.hcl -binary="+s.ConsulVIP)
	s.Holds(s.Addresses.Unbound())
	s.next("nomad job run hello")
	owner := s.steady(instances)
	s.Equal("Hello", s.next("curl"))
	s.Regexp(`10.77.0.100 +held .* hello`, s.next("consul-vip status"))

	visits, stop := visit(s.Scene, s.Client, fmt.Sprintf("http://%s:8000/", s.VIP))
	a, err := s.nomad.Allocation("hello", "hello", owner)
	s.NoError(err)
	s.operate("alloc", "stop", a.ID)
	s.TakenOver(owner)
	owner = s.steady(instances)
	stop()
	t.Logf("%d answers, at most %v apart", visits.answers, visits.gap)
	s.Zero(visits.refused, "refused connections")
	s.Less(visits.gap, scene.LongestGap, "time without an answer")

	a, err = s.nomad.Allocation("hello", "hello", owner)
	s.NoError(err)
	s.operate("alloc", "signal", "-s", "SIGKILL", a.ID)
	s.TakenOver(owner)
	s.operate("job", "stop", "-purge", "hello")
	s.Await(s.Addresses.Unbound())
	s.Await(s.CLI.StatusSays(owner, "DOWN"))
	s.CLI.Succeed(owner, "status")
	s.Empty(s.commands, "commands of the tutorial that were not run")
}
