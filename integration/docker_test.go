package integration

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// composeFile is the example for Docker Compose.
const composeFile = "../examples/compose.yml"

// container is an instance that Docker Compose runs by the example.
type container struct {
	s      *scene
	engine *lab.Engine
	files  []string // the example, and what differs from it in a test
}

// compose starts an instance on a host.
func (s *scene) compose(h *lab.Host) *container {
	s.t.Helper()
	engine, image := s.docker(h)
	example, err := filepath.Abs(composeFile)
	s.NoError(err)
	own, err := h.WriteFile(s.name+".yml", fmt.Appendf(nil, `services:
  consul-vip:
    image: %s
    environment:
      CONSUL_VIP_VIPS: %q
      CONSUL_VIP_CONSUL_PREFIX: %s
      CONSUL_VIP_CONSUL_SERVICE: %s
`, image, s.vip, s.name, s.name))
	s.NoError(err)
	c := &container{s, engine, []string{"--file=" + example, "--file=" + own}}
	s.t.Cleanup(func() {
		_, err := c.compose(context.Background(), "down")
		s.NoError(err)
	})
	s.logs = append(s.logs, func() string {
		out, err := c.compose(context.Background(), "logs")
		return fmt.Sprintf("log of the container on %s (%v):\n%s", h.Name, err, out)
	})
	c.does("up", "--detach")
	return c
}

// compose runs a command of Docker Compose.
func (c *container) compose(ctx context.Context, args ...string) (string, error) {
	project := append([]string{"docker-compose", "--project-name=" + c.s.name}, c.files...)
	return c.engine.Run(ctx, lab.Command{Args: append(project, args...)})
}

// does runs a command of Docker Compose that must succeed.
func (c *container) does(args ...string) string {
	c.s.t.Helper()
	out, err := c.compose(c.s.t.Context(), args...)
	c.s.NoError(err)
	return strings.TrimSpace(out)
}

// shows returns a part of what Docker says of the container.
func (c *container) shows(format string) string {
	c.s.t.Helper()
	out, err := c.engine.Run(c.s.t.Context(), lab.Command{Args: []string{"docker", "inspect", "--format=" + format, c.does("ps", "--quiet")}})
	c.s.NoError(err)
	return strings.TrimSpace(out)
}

// crash ends the process as a crash does, which Docker has not asked for.
func (c *container) crash() {
	c.s.t.Helper()
	_, err := c.engine.Run(c.s.t.Context(), lab.Command{Args: []string{"kill", "-KILL", c.shows("{{.State.Pid}}")}})
	c.s.NoError(err)
}

// logs is met when the container has logged a text.
func (c *container) logs(text string) condition {
	return condition{"the container to log " + text, func() error {
		out, err := c.compose(c.s.t.Context(), "logs")
		if err == nil && !strings.Contains(out, text) {
			err = errors.New(out)
		}
		return err
	}}
}

// TestDocker runs the image of the release by the example for Docker Compose on two hosts.
func TestDocker(t *testing.T) {
	t.Parallel()
	needsDocker(t)
	s := newScene(t)
	h1, h2 := s.Servers[0], s.Servers[1]
	c1 := s.compose(h1)
	s.await(s.ownedBy(h1))
	s.compose(h2)
	s.await(s.memberOn(h2))

	c1.does("kill", "-s", "HUP")
	s.await(c1.logs("configuration reloaded"))
	s.owns(h1)

	c1.does("stop")
	s.Equal("exited 0", c1.shows("{{.State.Status}} {{.State.ExitCode}}"))
	s.await(s.ownedBy(h2))

	c1.does("start")
	s.await(s.memberOn(h1))
	c1.crash()
	s.await(condition{"Docker to restart the container", func() error {
		if n := c1.shows("{{.RestartCount}}"); n != "1" {
			return errors.New(n)
		}
		return nil
	}})
	s.await(s.memberOn(h1))
}

// TestDockerMistakes runs the image without what it needs. The agent says what that is.
func TestDockerMistakes(t *testing.T) {
	t.Parallel()
	needsDocker(t)
	s := newScene(t)
	engine, image := s.docker(s.Servers[0])
	for flag, message := range map[string]string{
		"--network=none": "a container needs the network of its host",
		"--user=65534":   "in Docker, by cap_add and as root",
	} {
		args := []string{"docker", "run", "--rm", "--network=host", "--cap-drop=all", "--cap-add=net_admin", "--cap-add=net_raw"}
		if strings.HasPrefix(flag, "--network") {
			args = append(args[:3], args[4:]...)
		}
		args = append(args, flag, "--env=CONSUL_VIP_VIPS="+s.vip.String(), image, "agent")
		_, err := engine.Run(t.Context(), lab.Command{Args: args})
		s.ErrorContains(err, message)
	}
}

// TestDockerfile builds the image of the Dockerfile and runs it.
func TestDockerfile(t *testing.T) {
	t.Parallel()
	needsDocker(t)
	s := newScene(t)
	engine, _ := s.docker(s.Servers[0])
	dir := t.TempDir()
	s.NoError(os.Mkdir(filepath.Join(dir, "bin"), 0o755))
	for from, to := range map[string]string{"../Dockerfile": "Dockerfile", "../.dockerignore": ".dockerignore", s.ConsulVIP: "bin/consul-vip"} {
		data, err := os.ReadFile(from)
		s.NoError(err)
		s.NoError(os.WriteFile(filepath.Join(dir, to), data, 0o755))
	}
	image := "consul-vip:" + s.name
	_, err := engine.Run(t.Context(), lab.Command{Args: []string{"docker", "build", "--tag=" + image, dir}, Env: []string{"DOCKER_BUILDKIT=0"}})
	s.NoError(err)
	out, err := engine.Run(t.Context(), lab.Command{Args: []string{"docker", "run", "--rm", "--network=host", image, "version"}})
	s.NoError(err)
	s.Contains(out, "consul-vip ")
}
