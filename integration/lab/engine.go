package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
)

// Engine is a Docker engine that runs on a host. It shares nothing with another one on this machine,
// and has no network but the host's. It needs the machine's own root.
type Engine struct {
	*Process        // unshare(1)
	Socket   string // where it listens
	host     *Host
	group    string // of the containers
}

// StartDocker starts a Docker engine on the host and waits until it answers.
func (h *Host) StartDocker(ctx context.Context) (*Engine, error) {
	dir := filepath.Join(h.Dir, "docker")
	e := &Engine{host: h, Socket: filepath.Join(dir, "sock"), group: newGroupName()}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	var err error
	e.Process, err = h.Start(Command{Args: []string{
		// In a process namespace of their own, no container outlives the engine.
		"unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc",
		"dockerd", "--host=unix://" + e.Socket, "--data-root=" + filepath.Join(dir, "data"), "--exec-root=" + filepath.Join(dir, "exec"),
		"--pidfile=" + filepath.Join(dir, "pid"), "--cgroup-parent=/" + e.group, "--storage-driver=vfs",
		"--bridge=none", "--iptables=false", "--ip6tables=false", "--ip-forward=false", "--ip-masq=false",
	}})
	if err != nil {
		return nil, err
	}
	err = awaitEvery(ctx, startInterval, func() error {
		if !e.Running() {
			return nil
		}
		_, err := e.Run(ctx, Command{Args: []string{"docker", "info"}})
		return err
	})
	if err == nil && !e.Running() {
		err = errors.New("it has ended")
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("docker on %s: %w: %s", h.Name, err, e.Process), e.Close())
	}
	return e, nil
}

// Run runs a program to its end beside the containers: docker finds the engine, and kill their
// processes. The error is that of [Host.Run].
func (e *Engine) Run(ctx context.Context, c Command) (string, error) {
	daemon, err := childOf(strconv.Itoa(e.PID()))
	if err != nil {
		return "", err
	}
	c.Env = append([]string{"DOCKER_HOST=unix://" + e.Socket}, c.Env...)
	return e.host.runBeside(ctx, daemon, c)
}

// Close kills the engine and all containers. Their addresses stay with the host.
func (e *Engine) Close() error {
	tops, err := filepath.Glob(cgroupRoot + "/*") // a hierarchy for each controller, in version 1
	return errors.Join(e.Kill(), err, awaitNoCgroups(append(tops, cgroupRoot), e.group))
}
