package platform

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// floating is the name of the job whose address floats with its group.
const floating = "floating"

// TestNomadAnnounce has an address float with a group of Nomad: the allocation is stopped,
// the sidecar is killed, and one claims the address.
func TestNomadAnnounce(t *testing.T) {
	nomad := nomadCluster(t)
	s := scene.New(t)
	operate := func(ctx context.Context, args ...string) {
		s.T.Helper()
		ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
		defer cancel()
		_, err := nomad.Run(ctx, args...)
		s.NoError(err)
	}
	t.Cleanup(func() { operate(context.Background(), "job", "stop", "-purge", floating) })
	file, err := filepath.Abs(filepath.Join(shippedJobs, "announce.nomad.hcl"))
	s.NoError(err)
	operate(t.Context(), "job", "run", "-var=binary="+s.ConsulVIP, "-var=ip="+s.VIP.String(),
		"-var=command=/bin/sleep", `-var=args=["86400"]`, file)

	owner := floatsOn(s, nomad, nil)
	s.RestartClient()
	s.Await(s.AnsweredBy(owner))
	node, err := nomad.NodeID(owner)
	s.NoError(err)
	operate(t.Context(), "node", "eligibility", "-disable", node)
	t.Cleanup(func() { operate(context.Background(), "node", "eligibility", "-enable", node) })
	a, err := nomad.Allocation(floating, "service", owner)
	s.NoError(err)
	operate(t.Context(), "alloc", "stop", a.ID)
	next := floatsOn(s, nomad, owner)
	s.Equal([]string{owner.Name, next.Name}, s.Pinger.Report().Hosts(), "owners in their order")

	a, err = nomad.Allocation(floating, "service", next)
	s.NoError(err)
	operate(t.Context(), "alloc", "signal", "-s=SIGKILL", a.ID, "address")
	s.AwaitWithin(2*scene.Soon, restartedSidecar(s, nomad, next, 1))
	floatsOn(s, nomad, owner)
}

// floatsOn waits until a host other than old has the address and the allocation, and
// returns it.
func floatsOn(s *scene.Scene, nomad *lab.NomadCluster, old *lab.Host) (on *lab.Host) {
	s.T.Helper()
	s.AwaitWithin(2*time.Minute, scene.Expect("the address to float to where its allocation is", func() error {
		for _, h := range s.Servers {
			if a, err := nomad.Allocation(floating, "service", h); h != old && err == nil && a.Running() == nil {
				on = h
				return s.AnsweredBy(h).Seen()
			}
		}
		return fmt.Errorf("no allocation runs on another host")
	}))
	return on
}

// restartedSidecar is met when Nomad has started the sidecar again.
func restartedSidecar(s *scene.Scene, nomad *lab.NomadCluster, h *lab.Host, times int) scene.Condition {
	return scene.Expect("a new sidecar on "+h.Name, func() error {
		a, err := nomad.Allocation(floating, "service", h)
		if err != nil {
			return err
		}
		if n := a.TaskStates["address"].Restarts; n < times {
			return fmt.Errorf("%d restarts", n)
		}
		return a.Running()
	})
}
