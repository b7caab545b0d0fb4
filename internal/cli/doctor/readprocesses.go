package doctor

import (
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"strings"
)

// agentProcesses finds the processes of this network namespace that run `PROGRAM agent`. It maps each one's directory in
// /proc to its remaining arguments. The program's name may have a suffix, such as a version. Only root sees all processes.
func agentProcesses(program string) map[string][]string {
	found := map[string][]string{}
	processes, _ := filepath.Glob("/proc/[0-9]*")
	for _, process := range processes {
		cmdline, _ := os.ReadFile(process + "/cmdline")
		args := strings.Split(string(cmdline), "\x00")
		if len(args) >= 2 && strings.HasPrefix(filepath.Base(args[0]), program) && args[1] == "agent" && shares(process, "ns/net") {
			found[process] = args[2:]
		}
	}
	return found
}

// shares reports whether a link in the directory of a process leads to the same file as that of this process.
func shares(process, link string) bool {
	here, _ := os.Stat("/proc/self/" + link)
	there, _ := os.Stat(process + "/" + link)
	return os.SameFile(here, there)
}

// environmentOf returns the variables with which a process was started.
func environmentOf(process string) map[string]string {
	environ, _ := os.ReadFile(process + "/environ")
	env := map[string]string{}
	for entry := range strings.SplitSeq(string(environ), "\x00") {
		if name, value, found := strings.Cut(entry, "="); found {
			env[name] = value
		}
	}
	return env
}

// runsAsThisUser reports whether a process runs a program as this process's user. It looks at the program's file, because
// another user can start a setuid program under any name.
func runsAsThisUser(process, program string) bool {
	file, _ := os.Readlink(process + "/exe")
	status, _ := os.ReadFile(process + "/status")
	return strings.HasPrefix(filepath.Base(file), program) && strings.Contains(string(status), fmt.Sprintf("\nUid:\t%d\t", os.Getuid()))
}

// flagsIn yields each argument as the name of a flag, with the value that it would have.
func flagsIn(args []string) iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		for i, arg := range args {
			flag, value, joined := strings.Cut(strings.TrimLeft(arg, "-"), "=")
			if !joined && i+1 < len(args) {
				value = args[i+1]
			}
			if !yield(flag, value) {
				return
			}
		}
	}
}
