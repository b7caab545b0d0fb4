package health

import (
	"context"
	"fmt"
	"io/fs"
	"strings"
)

const (
	// commLength is how much of a process's name the kernel keeps (TASK_COMM_LEN).
	commLength = 15
	// hostPIDNamespace is the initial PID namespace, whose number is fixed (PROC_PID_INIT_INO).
	hostPIDNamespace = "pid:[4026531836]"
)

// processChecker searches the file system /proc for a process. It tries the last match first, so it reads
// a single file while that process runs.
func processChecker(proc fs.FS, name string) checker {
	comm := name[:min(len(name), commLength)]
	pid := "1"
	return func(ctx context.Context) error {
		if isRunning(proc, pid, comm) {
			return nil
		}
		entries, err := fs.ReadDir(proc, ".")
		if err != nil {
			return fmt.Errorf("listing the processes in /proc: %w", err)
		}
		for _, e := range entries {
			if strings.Trim(e.Name(), "0123456789") == "" && ctx.Err() == nil && isRunning(proc, e.Name(), comm) {
				pid = e.Name()
				return nil
			}
		}
		return notFound(proc, name)
	}
}

// isRunning reports whether a process has a name and is no zombie. Its stat begins with "PID (NAME) STATE",
// and the name may contain parentheses.
func isRunning(proc fs.FS, pid, comm string) bool {
	stat, _ := fs.ReadFile(proc, pid+"/stat") // the process may have ended
	rest, named := strings.CutPrefix(string(stat), pid+" ("+comm+") ")
	return named && !strings.Contains(rest, ")") && !strings.HasPrefix(rest, "Z")
}

// notFound explains why no process was found. It may run where the agent cannot see it.
func notFound(proc fs.FS, name string) error {
	if _, err := fs.ReadFile(proc, "1/stat"); err != nil {
		return fmt.Errorf("no process %s is visible: /proc hides other users' processes from the agent", name)
	}
	if namespace, err := fs.ReadLink(proc, "self/ns/pid"); err == nil && namespace != hostPIDNamespace {
		return fmt.Errorf("no process %s runs in the agent's container. "+
			`To see the host's processes, it needs --pid=host in Docker, or pid_mode = "host" in Nomad`, name)
	}
	return fmt.Errorf("no process %s runs", name)
}
