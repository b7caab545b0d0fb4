package doctor

import (
	"context"
	"os"
	"path"
	"regexp"
	"strings"

	"github.com/consul-vip/consul-vip/internal/system/command"
)

// stopArguments are those of the ExecStop in examples/consul-shutdown.conf.
const stopArguments = " stop -if-shutting-down"

// stopProgram finds the program of each command in what systemctl shows.
var stopProgram = regexp.MustCompile(`(?m)^ExecStop=\{ path=(\S+)`)

// consulShutdown is how systemd stops Consul on this host.
type consulShutdown struct {
	Unit     string // Consul's
	ExecStop string // the commands that systemd has loaded, in their order
	Program  string // the file of this program
}

// shutdown finds a host that would stop Consul before the agent. Nomad's tasks outlive its unit, so systemd stops them last.
func shutdown(f *Facts) []Finding {
	s := f.Shutdown
	if s == nil {
		return nil
	}
	const cost = "a reboot without a drain takes this host's addresses down for seconds, and for longer on Consul's leader"
	line := "ExecStop=-+" + s.Program + stopArguments
	head, _, loaded := strings.Cut(s.ExecStop, stopArguments)
	switch programs := stopProgram.FindAllStringSubmatch(head, -1); { // the last is this program
	case !loaded:
		// The fix writes the drop-in, because a host that got only the binary has none to copy.
		dir := "/etc/systemd/system/" + s.Unit + ".d"
		return []Finding{{
			Status: Warning, Found: s.Unit + " has not loaded the drop-in that stops an agent under Nomad before Consul", Cost: cost,
			Fix: shell("mkdir", "-p", dir) + " && " + shell("printf", `%s\n`, "[Service]", line) +
				" >" + shell(dir+"/consul-vip.conf") + " && systemctl daemon-reload",
		}}
	case len(programs) > 1:
		// Any earlier command may end Consul, as consul leave and docker stop do. The unit may need it, so it stays.
		return []Finding{{
			Status: Warning, Found: s.Unit + " runs " + programs[0][1] + " before it stops the agent, which may end Consul first", Cost: cost,
			Fix: "run " + shell("systemctl", "edit", "--full", s.Unit) + ", and add this line to [Service], above any ExecStop: " + line,
		}}
	}
	return ok("%s stops the agent first when this host shuts down", s.Unit)
}

// readShutdown reads Consul's unit if Nomad runs the agent, or if no agent runs yet on a client of Nomad.
func (f *Facts) readShutdown(ctx context.Context) {
	nomadMayRunIt := f.Agent == nil && f.Nomad != nil && f.Nomad.node != ""
	if f.Task == nil && !nomadMayRunIt {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, systemctlTimeout)
	defer cancel()
	unit := findConsulUnit(ctx)
	// Unlike show, this keeps every ExecStop.
	shown := command.Run(ctx, command.Spec{Args: []string{"systemctl", "show", unit, "--property=ExecStop,LoadState"}}).Output
	program, err := os.Executable()
	if err == nil && assignments(shown)["LoadState"] == "loaded" {
		f.Shutdown = &consulShutdown{Unit: unit, ExecStop: shown, Program: program}
	}
}

// serviceGroup finds the unit in the list of a process's control groups.
var serviceGroup = regexp.MustCompile(`(?m)\w[^/\n]*\.service$`)

// findConsulUnit returns the unit whose main process is a Consul agent, or else the usual name.
func findConsulUnit(ctx context.Context) string {
	own := agentProcesses("consul-vip")
	for process := range agentProcesses("consul") { // which includes those
		groups, _ := os.ReadFile(process + "/cgroup")
		unit := string(serviceGroup.Find(groups))
		if own[process] == nil && unit != "" && show(ctx, unit, "MainPID")["MainPID"] == path.Base(process) {
			return unit
		}
	}
	return "consul.service"
}
