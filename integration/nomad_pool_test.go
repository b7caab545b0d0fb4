package integration

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// tutorial runs the commands of docs/tutorials/pool.md, one after the other.
type tutorial struct {
	*jobScene
	dir      string   // in place of the checkout
	env      []string // has the paths of the lab's programs, and the scene's prefix
	commands []string // those that have not run yet
}

func newTutorial(t *testing.T) *tutorial {
	t.Helper()
	traefik := has(t, lab.Traefik)
	s := &tutorial{jobScene: newJobScene(t, "consul-vip-raw-exec.nomad.hcl", netip.MustParseAddr("10.77.0.100")), dir: t.TempDir()}
	for _, block := range codeBlocks(t, "tutorials/pool.md") {
		if block.language == "hcl" {
			s.NoError(os.WriteFile(filepath.Join(s.dir, "traefik.nomad.hcl"), []byte(block.text), 0o644))
		} else {
			s.commands = append(s.commands, strings.Split(block.text, "\n")...)
		}
	}
	bin := t.TempDir()
	s.NoError(errors.Join(
		os.Symlink(jobFiles(t), filepath.Join(s.dir, "nomad")),
		os.Symlink(has(t, lab.Nomad), filepath.Join(bin, "nomad")), os.Symlink(s.ConsulVIP, filepath.Join(bin, "consul-vip")),
	))
	s.env = []string{
		"PATH=" + bin + ":" + os.Getenv("PATH"), "NOMAD_ADDR=" + s.nomad.Address(), "CONSUL_VIP_CONSUL_PREFIX=" + s.name,
		"NOMAD_VAR_binary=" + s.ConsulVIP, "NOMAD_VAR_prefix=" + s.name, "NOMAD_VAR_traefik=" + traefik,
	}
	t.Cleanup(func() {
		_, _ = s.nomad.Run(context.Background(), "job", "stop", "-purge", "-no-shutdown-delay", "traefik")
	}) // after a failure
	for _, h := range s.Servers {
		s.await(traefikScene{s.jobScene}.portFree(h, 80))
	}
	return s
}

// next runs the next command, which must begin with a text. replace has placeholders and their values.
func (s *tutorial) next(begins string, replace ...string) string {
	s.t.Helper()
	line := s.commands[0]
	s.commands = s.commands[1:]
	s.True(strings.HasPrefix(line, begins), "the tutorial goes on with %q", line)
	ctx, cancel := context.WithTimeout(s.t.Context(), 2*time.Minute)
	defer cancel()
	script := fmt.Sprintf("cd %q && %s", s.dir, strings.NewReplacer(replace...).Replace(line))
	out, err := s.Servers[0].Run(ctx, lab.Command{Args: []string{"sh", "-c", script}, Env: s.env})
	s.NoError(err, "%s", out)
	return string(out)
}

// steady waits until Traefik runs on n hosts and no other, and each of them contends as fit. It returns the owner.
func (s *tutorial) steady(n int) *lab.Host {
	s.t.Helper()
	s.awaitWithin(2*soon, condition{fmt.Sprintf("%d fit hosts", n), func() error {
		allocs, err := s.nomad.Allocations("traefik")
		running := 0
		for _, a := range allocs {
			switch {
			case a.DesiredStatus == "run":
				running++
				err = errors.Join(err, a.Running(), s.memberWith(s.host(a.NodeName), s.vip, 100).seen())
			case a.ClientStatus == "running":
				err = errors.Join(err, errors.New("an allocation still stops on "+a.NodeName))
			}
		}
		if running != n {
			return fmt.Errorf("%d allocations", running)
		}
		return err
	}})
	return s.owner()
}

// TestNomadPoolTutorial follows the tutorial with the real Traefik.
func TestNomadPoolTutorial(t *testing.T) {
	s := newTutorial(t)
	s.next("nomad job run -var 'pool=")
	s.holds(s.unbound())
	s.next("nomad job run traefik")
	s.steady(2)
	s.Equal("OK", s.next("curl"))
	s.Regexp(`10.77.0.100 +held .* traefik`, s.next("consul-vip status"))

	visits, stop := s.visit(s.Client, fmt.Sprintf("http://%s/ping", s.vip))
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
	s.Less(visits.gap, longestGap, "time without an answer")

	a, err := s.nomad.Allocation("traefik", "traefik", owner)
	s.NoError(err)
	s.next("nomad alloc signal", "ALLOC", a.ID)
	s.takenOver(owner)
	s.next("nomad job stop")
	s.await(s.unbound())
	s.Empty(s.commands, "commands of the tutorial that were not run")
}
