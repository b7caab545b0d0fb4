//go:build linux

package cli

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	// programVariable makes the test binary behave as consul-vip.
	programVariable = "TEST_IS_PROGRAM"
	// ownHostVariable is set in the namespaces of onOwnHost.
	ownHostVariable = "TEST_HAS_OWN_HOST"
)

func TestMain(m *testing.M) {
	if os.Getenv(programVariable) != "" {
		os.Exit(run(os.Args[1:], os.Stdout, os.Stderr))
	}
	os.Exit(m.Run())
}

// again returns a command that runs the test binary with a variable set. It ends with the test at the latest.
func again(t *testing.T, variable string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), "/proc/self/exe", args...)
	cmd.Env = append(os.Environ(), variable+"=1", "GORACE=atexit_sleep_ms=0") // or the race detector delays each exit by 1 s
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

// onOwnHost runs test as root of new namespaces, where stop cannot find this machine's agents. There /bin has only a shell, so
// that the test can add its own systemctl.
func onOwnHost(t *testing.T, test func()) {
	if os.Getenv(ownHostVariable) != "" {
		shell, err := os.ReadFile("/bin/sh")
		require.NoError(t, err)
		require.NoError(t, syscall.Mount("tmpfs", "/bin", "tmpfs", 0, ""))
		require.NoError(t, os.WriteFile("/bin/sh", shell, 0o700))
		test()
		return
	}
	var out bytes.Buffer
	cmd := again(t, ownHostVariable, "-test.run=^"+t.Name()+"$", "-test.timeout=5m")
	cmd.Stdout, cmd.Stderr = &out, &out
	cmd.SysProcAttr.Cloneflags = syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET
	cmd.SysProcAttr.Unshareflags = syscall.CLONE_NEWNS // Go then makes all mounts private
	cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}}
	cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}}
	if err := cmd.Start(); err != nil {
		t.Skipf("this user may not create namespaces: %v", err)
	}
	require.NoError(t, cmd.Wait(), "%s", &out)
}

// systemdIs installs a systemctl that reports a state. Like the real one, it fails in each state but "running". It does not answer
// if it has inherited the caller's variables, which Consul's user may have set.
func systemdIs(t *testing.T, state string) {
	script := fmt.Sprintf(`#!/bin/sh
		[ "$*" = is-system-running ] && [ -z "$%s" ] && [ -n "%[2]s" ] && echo %[2]s && [ %[2]s = running ]`, ownHostVariable, state)
	require.NoError(t, os.WriteFile("/bin/systemctl", []byte(script), 0o700))
}

// agentProcess is an agent that has no Consul.
type agentProcess struct {
	*os.Process
	exited chan struct{}
	log    []byte // what it has logged after its start; read it after exited
}

// startAgent returns when the agent runs. Its prefix is too long for the name of a socket.
func startAgent(t *testing.T) *agentProcess {
	dir := t.TempDir()
	file := filepath.Join(dir, "vip.hcl")
	require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, `
		socket = ""
		consul {
			address = "unix://%s/none"
			prefix  = %q
		}
		hook "route" {
			on      = ["acquired"]
			command = ["/bin/sh", "-c", ":"]
		}
		vip "10.77.0.100" { bind = false }`, dir, strings.Repeat("p", 100)), 0o600))
	cmd := again(t, programVariable, "agent", "-config="+file)
	stderr, err := cmd.StderrPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	log := bufio.NewReader(stderr)
	for start := ""; !strings.Contains(start, "state changed"); {
		line, err := log.ReadString('\n')
		start += line
		require.NoError(t, err, "the agent has exited: %s", start)
	}
	a := &agentProcess{Process: cmd.Process, exited: make(chan struct{})}
	go func() {
		defer close(a.exited)
		a.log, _ = io.ReadAll(log)
		_ = cmd.Wait() // the log says why it has exited
	}()
	t.Cleanup(func() { <-a.exited })
	return a
}

// finish interrupts the agent if it still runs, and returns its log. That names the first signal which the agent has received.
func (a *agentProcess) finish() string {
	_ = a.Signal(os.Interrupt)
	<-a.exited
	return string(a.log)
}

func runStop(args ...string) (code int, stdout, stderr string) {
	var out, errs bytes.Buffer
	code = run(append([]string{"stop"}, args...), &out, &errs)
	return code, out.String(), errs.String()
}

// The drop-in runs stop -if-shutting-down whenever Consul stops. A mere restart of Consul must leave the agent alone.
func TestStop(t *testing.T) {
	onOwnHost(t, func() {
		ifShuttingDown := []string{"-if-shutting-down"}
		for name, test := range map[string]struct {
			args    []string
			systemd string // empty: it does not answer
			stops   bool
			code    int
			stderr  string
		}{
			"without the flag":        {nil, "running", true, exitOK, ""},
			"the host shuts down":     {ifShuttingDown, "stopping", true, exitOK, ""},
			"Consul restarts":         {ifShuttingDown, "running", false, exitOK, ""},
			"some unit has failed":    {ifShuttingDown, "degraded", false, exitOK, ""},
			"systemd does not answer": {ifShuttingDown, "", false, exitFailure, "consul-vip: asking systemd whether the host shuts down: exit status 1\n"},
		} {
			t.Run(name, func(t *testing.T) {
				systemdIs(t, test.systemd)
				agent := startAgent(t)
				code, stdout, stderr := runStop(test.args...)
				assert.Equal(t, test.code, code)
				assert.Equal(t, test.stderr, stderr)
				if !test.stops {
					assert.Empty(t, stdout)
					assert.Contains(t, agent.finish(), "stopped by signal: interrupt")
					return
				}
				assert.Equal(t, fmt.Sprintf("stopped the agent, process %d\n", agent.Pid), stdout)
				assert.Contains(t, agent.finish(), "stopped by signal: terminated", "under Nomad, SIGINT may leave the addresses bound")
			})
		}
	})
}

func TestStopWithoutAnAgent(t *testing.T) {
	onOwnHost(t, func() {
		code, stdout, stderr := runStop()
		assert.Equal(t, exitOK, code, stderr)
		assert.Equal(t, "no agent runs on this host\n", stdout)
	})
}

// A frozen agent delays a shutdown for a limited time, and the exit code says that it has not handed over.
func TestStopGivesUpOnAFrozenAgent(t *testing.T) {
	onOwnHost(t, func() {
		agent := startAgent(t)
		require.NoError(t, agent.Signal(syscall.SIGSTOP))
		_, err := syscall.Wait4(agent.Pid, nil, syscall.WUNTRACED, nil)
		require.NoError(t, err)
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			code, stdout, stderr := runStop()
			assert.Equal(t, 10*time.Second, time.Since(began))
			assert.Equal(t, exitFailure, code)
			assert.Empty(t, stdout)
			assert.Equal(t, fmt.Sprintf("consul-vip: stopping the agent, process %d: timed out after 10s\n", agent.Pid), stderr)
		})
	})
}

func TestStopNeedsRoot(t *testing.T) {
	onOwnHost(t, func() {
		cmd := again(t, programVariable, "stop")
		cmd.SysProcAttr.Cloneflags = syscall.CLONE_NEWUSER // without a mapping, the user is nobody
		out, err := cmd.CombinedOutput()
		assert.EqualError(t, err, "exit status 1")
		assert.Equal(t, "consul-vip: stop needs root\n", string(out))
	})
}
