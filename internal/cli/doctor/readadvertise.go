package doctor

import (
	"path/filepath"
	"regexp"
	"slices"

	"github.com/consul-vip/consul-vip/internal/cli/sandbox"
)

// advertiseKey finds advertise_addr in HCL or JSON, outside of a line comment.
var advertiseKey = regexp.MustCompile(`(?m)^\s*(?:[^#/\s].*[{,]\s*|\{\s*)?"?advertise_addr"?\s*[=:]`)

// consulAdvertises reports whether a Consul agent in this network namespace is known to have an advertise_addr.
// Consul's API does not say, so it searches the agent's command line and files, which usually takes root.
func consulAdvertises() bool {
	for process, args := range agentProcesses("consul") {
		if advertises(args, process+"/root", process+"/cwd") {
			return true
		}
	}
	return false
}

// advertises reports whether the flags of a Consul agent, or the files that they name, set advertise_addr.
func advertises(args []string, root, cwd string) bool {
	var files []string
	for flag, value := range flagsIn(args) {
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
	return slices.ContainsFunc(files, func(file string) bool {
		text, _ := sandbox.HostFiles().Read(file)
		return advertiseKey.MatchString(text)
	})
}
