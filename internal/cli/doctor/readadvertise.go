package doctor

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// advertiseKey finds advertise_addr in HCL or JSON, outside of a line comment.
var advertiseKey = regexp.MustCompile(`(?m)^\s*(?:[^#/\s].*[{,]\s*|\{\s*)?"?advertise_addr"?\s*[=:]`)

// consulAdvertises reports whether a Consul agent in this network namespace is known to have an advertise_addr.
// Consul's API does not say, so it searches the agent's command line and files, which usually takes root.
func consulAdvertises() bool {
	here, _ := os.Readlink("/proc/self/ns/net")
	processes, _ := filepath.Glob("/proc/[0-9]*")
	return slices.ContainsFunc(processes, func(process string) bool {
		cmdline, _ := os.ReadFile(process + "/cmdline")
		args := strings.Split(string(cmdline), "\x00")
		if len(args) < 2 || !strings.HasPrefix(filepath.Base(args[0]), "consul") || args[1] != "agent" {
			return false
		}
		there, _ := os.Readlink(process + "/ns/net")
		return there == here && advertises(args[2:], process+"/root", process+"/cwd")
	})
}

// advertises reports whether the flags of a Consul agent, or the files that they name, set advertise_addr.
func advertises(args []string, root, cwd string) bool {
	var files []string
	for i, arg := range args {
		flag, value, joined := strings.Cut(strings.TrimLeft(arg, "-"), "=")
		if !joined && i+1 < len(args) {
			value = args[i+1]
		}
		file := cwd + "/" + value
		if filepath.IsAbs(value) {
			file = root + value
		}
		switch {
		case flag == "advertise", flag == "hcl" && advertiseKey.MatchString(value):
			return true
		case flag == "config-file":
			files = append(files, file)
		case flag == "config-dir":
			hcl, _ := filepath.Glob(file + "/*.hcl")
			json, _ := filepath.Glob(file + "/*.json")
			files = slices.Concat(files, hcl, json)
		}
	}
	return slices.ContainsFunc(files, func(file string) bool { return advertiseKey.MatchString(readBeginning(file)) })
}
