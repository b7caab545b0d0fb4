//go:build !linux

package cli

import (
	"fmt"
	"io"
	"os"
)

func hostCommands(_, stderr io.Writer) map[string]command {
	table := map[string]command{}
	for _, name := range []string{"agent", "announce", "doctor", "probe", "stop"} {
		table[name] = linuxCommand{name, stderr}
	}
	return table
}

// linuxCommand stands for a command that this system cannot run.
type linuxCommand struct {
	name   string
	stderr io.Writer
}

func (linuxCommand) Synopsis() string   { return "(needs Linux)" }
func (c linuxCommand) Help() string     { return needsLinux(c.name).Error() }
func (c linuxCommand) Run([]string) int { return report(c.stderr, needsLinux(c.name)) }

func (*statusCommand) local(*statusFlags) error { return needsLinux("status -local") }

func needsLinux(command string) error {
	return fmt.Errorf("%s needs Linux; run it on a host of the cluster", command)
}

func hostExitCode(error) int { return exitFailure }

func prepareProcess() io.Writer { return os.Stderr }
