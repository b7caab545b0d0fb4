package platform

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/integration/scene"
)

// composeFile is the example for Docker Compose.
const composeFile = "../../examples/compose.yml"

// container is an instance that Docker Compose runs by the example.
type container struct {
	s      *scene.Scene
	engine *lab.Engine
	files  []string // the example, and what differs from it in a test
}

// compose starts an instance on a host.
func compose(s *scene.Scene, h *lab.Host) *container {
	s.T.Helper()
	engine, image := docker(s, h)
	example, err := filepath.Abs(composeFile)
	s.NoError(err)
	own, err := h.WriteFile(s.Name+".yml", fmt.Appendf(nil, `services:
  consul-vip:
    image: %s
    environment:
      CONSUL_VIP_VIPS: %q
      CONSUL_VIP_VIP_ON_OUTAGE: keep
      CONSUL_VIP_CONSUL_PREFIX: %s
      CONSUL_VIP_CONSUL_SERVICE: %s
`, image, s.VIP, s.Name, s.Name))
	s.NoError(err)
	c := &container{s, engine, []string{"--file=" + example, "--file=" + own}}
	s.T.Cleanup(func() {
		_, err := c.compose(context.Background(), "down", "--volumes")
		s.NoError(err)
	})
	s.Logs = append(s.Logs, func() string {
		out, err := c.compose(context.Background(), "logs")
		return fmt.Sprintf("log of the container on %s (%v):\n%s", h.Name, err, out)
	})
	c.does("up", "--detach")
	return c
}

// compose runs a command of Docker Compose.
func (c *container) compose(ctx context.Context, args ...string) (string, error) {
	project := append([]string{"docker-compose", "--project-name=" + c.s.Name}, c.files...)
	return c.engine.Run(ctx, lab.Command{Args: append(project, args...)})
}

// does runs a command of Docker Compose that must succeed.
func (c *container) does(args ...string) string {
	c.s.T.Helper()
	out, err := c.compose(c.s.T.Context(), args...)
	c.s.NoError(err)
	return strings.TrimSpace(out)
}

// shows returns a part of what Docker says of the container.
func (c *container) shows(format string) string {
	c.s.T.Helper()
	out, err := c.engine.Run(c.s.T.Context(), lab.Command{Args: []string{"docker", "inspect", "--format=" + format, c.does("ps", "--quiet")}})
	c.s.NoError(err)
	return strings.TrimSpace(out)
}

// crash ends the process as a crash does, which Docker has not asked for.
func (c *container) crash() {
	c.s.T.Helper()
	_, err := c.engine.Run(c.s.T.Context(), lab.Command{Args: []string{"kill", "-KILL", c.shows("{{.State.Pid}}")}})
	c.s.NoError(err)
}

// logs is met when the container has logged a text.
func (c *container) logs(text string) scene.Condition {
	return scene.Expect("the container to log "+text, func() error {
		out, err := c.compose(c.s.T.Context(), "logs")
		if err == nil && !strings.Contains(out, text) {
			err = errors.New(out)
		}
		return err
	})
}

// TestDocker runs the image of the release by the example for Docker Compose on two hosts.
func TestDocker(t *testing.T) {
	t.Parallel()
	needsDocker(t)
	s := scene.New(t)
	h1, h2 := s.Servers[0], s.Servers[1]
	c1 := compose(s, h1)
	s.Await(s.OwnedBy(h1))
	compose(s, h2)
	s.Await(s.Store.MemberOn(h2))

	c1.does("kill", "-s", "HUP")
	s.Await(c1.logs("configuration reloaded"))
	s.Owns(h1)

	s.Retry("finding the saved state in the volume", func() error {
		_, err := c1.engine.Run(t.Context(), lab.Command{Args: []string{"test", "-s", c1.shows("{{(index .Mounts 0).Source}}") + "/state.json"}})
		return err
	})

	c1.does("stop")
	s.Equal("exited 0", c1.shows("{{.State.Status}} {{.State.ExitCode}}"))
	s.Await(s.OwnedBy(h2))

	c1.does("start")
	s.Await(s.Store.MemberOn(h1))
	c1.crash()
	s.Await(scene.Expect("Docker to restart the container", func() error {
		if n := c1.shows("{{.RestartCount}}"); n != "1" {
			return errors.New(n)
		}
		return nil
	}))
	s.Await(s.Store.MemberOn(h1))
}

// TestDockerMistakes runs the image without what it needs. The agent says what that is.
func TestDockerMistakes(t *testing.T) {
	t.Parallel()
	needsDocker(t)
	s := scene.New(t)
	engine, image := docker(s, s.Servers[0])
	for flag, message := range map[string]string{
		"--network=none": "a container needs the network of its host",
		"--user=65534":   "in Docker, by cap_add and as root",
	} {
		args := []string{"docker", "run", "--rm", "--network=host", "--cap-drop=all", "--cap-add=net_admin", "--cap-add=net_raw"}
		if strings.HasPrefix(flag, "--network") {
			args = append(args[:3], args[4:]...)
		}
		args = append(args, flag, "--env=CONSUL_VIP_VIPS="+s.VIP.String(), image, "agent")
		_, err := engine.Run(t.Context(), lab.Command{Args: args})
		s.ErrorContains(err, message)
	}
}

// TestDockerfile builds the image of the Dockerfile and runs it.
func TestDockerfile(t *testing.T) {
	t.Parallel()
	needsDocker(t)
	s := scene.New(t)
	engine, _ := docker(s, s.Servers[0])
	dir := t.TempDir()
	s.NoError(os.Mkdir(filepath.Join(dir, "bin"), 0o755))
	for from, to := range map[string]string{"../../Dockerfile": "Dockerfile", "../../.dockerignore": ".dockerignore", s.ConsulVIP: "bin/consul-vip"} {
		data, err := os.ReadFile(from)
		s.NoError(err)
		s.NoError(os.WriteFile(filepath.Join(dir, to), data, 0o755))
	}
	image := "consul-vip:" + s.Name
	_, err := engine.Run(t.Context(), lab.Command{Args: []string{"docker", "build", "--tag=" + image, dir}, Env: []string{"DOCKER_BUILDKIT=0"}})
	s.NoError(err)
	out, err := engine.Run(t.Context(), lab.Command{Args: []string{"docker", "run", "--rm", "--network=host", image, "version"}})
	s.NoError(err)
	s.Contains(out, "consul-vip ")
}
