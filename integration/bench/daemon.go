package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// markEnv is the environment variable that marks every process of a daemon, also one whose
// parent has ended.
const markEnv = "INTEGRATION_BENCH"

// daemon is a supervised program and all processes that it starts. All methods are safe for
// concurrent use.
type daemon struct {
	*lab.Supervisor
	mark string // "KEY=value" in the environment of its processes
}

// startDaemon starts the program. end must be called to end it.
func startDaemon(h *lab.Host, id string, c lab.Command) (*daemon, error) {
	mark := fmt.Sprintf("%s=%d-%s-%s", markEnv, os.Getpid(), id, h.Name)
	c.Env = append(c.Env, mark)
	s, err := h.Supervise(c, lab.SupervisorEvents{})
	if err != nil {
		return nil, err
	}
	return &daemon{s, mark}, nil
}

// output returns the output of all its processes.
func (d *daemon) output() string {
	var b strings.Builder
	for _, p := range d.Processes() {
		b.WriteString(p.String())
	}
	return b.String()
}

// killAll kills all processes that belong to the daemon.
func (d *daemon) killAll() error {
	processes, err := marked(d.mark)
	for _, p := range processes {
		if failed := p.Kill(); !errors.Is(failed, os.ErrProcessDone) {
			err = errors.Join(err, failed)
		}
		err = errors.Join(err, p.Release())
	}
	return err
}

// pids returns the IDs of all processes that belong to the daemon.
func (d *daemon) pids() (pids []int, err error) {
	processes, err := marked(d.mark)
	for _, p := range processes {
		pids = append(pids, p.Pid)
		err = errors.Join(err, p.Release())
	}
	if err == nil && len(pids) == 0 {
		err = errors.New("the daemon on " + d.Host.Name + " has ended")
	}
	return pids, err
}

// end stops the daemon and kills all of its processes that are left.
func (d *daemon) end() error {
	return errors.Join(d.Stop(), d.killAll())
}

// marked returns the processes with this variable in their environment.
func marked(mark string) ([]*os.Process, error) {
	files, err := filepath.Glob("/proc/[0-9]*/environ")
	if err != nil {
		return nil, err
	}
	var found []*os.Process
	for _, file := range files {
		pid, err := strconv.Atoi(filepath.Base(filepath.Dir(file)))
		if err != nil || !inEnvironment(file, mark) {
			continue
		}
		// The handle stays with one process, even if the ID is given to another one.
		// The second look makes sure that it is the marked one.
		p, err := os.FindProcess(pid)
		if err != nil {
			return nil, err
		}
		if inEnvironment(file, mark) {
			found = append(found, p)
		}
	}
	return found, nil
}

// inEnvironment reports whether a process's environment has the variable. It is false
// for a process that has ended or belongs to another user.
func inEnvironment(file, variable string) bool {
	text, err := os.ReadFile(file)
	return err == nil && strings.Contains("\x00"+string(text), "\x00"+variable+"\x00")
}
