// Command consul-vip keeps floating IP addresses on the nodes of a Consul
// cluster: the node that holds an address's lock in Consul binds and announces
// the address.
package main

import (
	"fmt"
	"io"
	"os"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/hashicorp/cli"

	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/daemon"
	"github.com/consul-vip/consul-vip/internal/printable"
)

func main() {
	// The garbage collector lets a process grow to twice what it needs. It must know the limit of
	// the control group, at which the kernel kills the process. Without one this is an error.
	_, _ = memlimit.Set()
	os.Exit(run(os.Args[1:], os.Stdout, daemon.StandardError()))
}

// run is the program without its process: tests call it. It returns the exit code. Whatever a
// command, an error or the log quotes, only text reaches stdout and stderr.
func run(args []string, stdout, stderr io.Writer) int {
	screen := stdout
	stdout, stderr = printable.Writer(stdout), printable.Writer(stderr)
	c := &cli.CLI{
		Name:       "consul-vip",
		Version:    versionLine(),
		Args:       args,
		HelpFunc:   cli.BasicHelpFunc("consul-vip"),
		HelpWriter: stdout,
		// A usage error must not look like requested help.
		ErrorWriter: stderr,
		Commands:    commands(screen, stdout, stderr),
	}
	if name := c.Subcommand(); name != "" && c.Commands[name] == nil {
		return report(stderr, usageError(fmt.Sprintf("there is no command %q; see consul-vip --help", name)))
	}
	code, err := c.Run()
	switch {
	case err != nil:
		return report(stderr, err)
	case code == noCommand:
		return exitUsage
	}
	return code
}

// noCommand is the exit code that the cli package returns if args name no command.
const noCommand = 127

// commands returns all commands. The screen is stdout for a command that controls a terminal.
func commands(screen, stdout, stderr io.Writer) map[string]cli.CommandFactory {
	factories := map[string]cli.CommandFactory{}
	for name, command := range map[string]cli.Command{
		"agent":    &agentCommand{stderr: stderr},
		"validate": &validateCommand{stdout: stdout, stderr: stderr},
		"status":   &statusCommand{screen: screen, stdout: stdout, stderr: stderr},
		"move":     &moveCommand{stdout: stdout, stderr: stderr},
		"unpin":    &unpinCommand{stdout: stdout, stderr: stderr},
		"release":  &releaseCommand{stdout: stdout, stderr: stderr},
		"drain":    &drainCommand{stdout: stdout, stderr: stderr},
		"undrain":  &undrainCommand{stdout: stdout, stderr: stderr},
		"probe":    &probeCommand{stdout: stdout, stderr: stderr},
		"announce": &announceCommand{stderr: stderr},
		"import":   &importCommand{stdin: os.Stdin, stdout: stdout, stderr: stderr},
		"version":  &versionCommand{stdout: stdout, stderr: stderr},
	} {
		factories[name] = func() (cli.Command, error) { return command, nil }
	}
	return factories
}
