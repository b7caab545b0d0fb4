package doctor

import (
	"context"
	"path"
)

// runningAgent is the process of this host's agent. Its settings say where to send a token, and any user can start a process
// that looks like an agent. So use them only if isTask or isUnit.
type runningAgent struct {
	process   string            // its directory in /proc
	env       map[string]string // empty unless this user may read it
	flags     map[string]string // the last value of each
	files     []string          // of its configuration, as this process reaches them
	container bool              // it has other programs and certificates than the host
}

// findAgent returns the host's only agent, or nil.
func findAgent() *runningAgent {
	agents := agentProcesses("consul-vip")
	if len(agents) != 1 {
		return nil
	}
	a := &runningAgent{flags: map[string]string{}}
	for process, args := range agents {
		a.process = process
		a.env = environmentOf(process)
		a.container = !shares(process, "root")
		for flag, value := range flagsIn(args) {
			a.flags[flag] = value
			if flag == "config" {
				a.files = append(a.files, a.reach(value))
			}
		}
	}
	return a
}

// isTask reports whether Nomad runs the agent, as this process's user.
func (a *runningAgent) isTask() bool {
	return a.allocation() != "" && runsAsThisUser(a.process, "consul-vip")
}

func (a *runningAgent) allocation() string { return a.env["NOMAD_ALLOC_ID"] }

// isUnit reports whether systemd runs the agent, as the shipped unit.
func (a *runningAgent) isUnit(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, systemctlTimeout)
	defer cancel()
	return show(ctx, "consul-vip.service", "MainPID")["MainPID"] == path.Base(a.process)
}

// reach returns the path by which this process opens a file of the agent.
func (a *runningAgent) reach(name string) string {
	switch {
	case name != "" && !path.IsAbs(name):
		return a.process + "/cwd/" + name
	case name != "" && a.container:
		return a.process + "/root" + name
	}
	return name
}
