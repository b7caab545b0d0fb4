package doctor

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// exposedPath is a path of the configuration that any local user can replace.
type exposedPath struct {
	Path     string
	Writable string // the file or directory that allows it
}

// nomadTask matches a path in an allocation, and captures Nomad's data_dir, or its alloc_dir if that is elsewhere.
var nomadTask = regexp.MustCompile(`^(.+?)(?:/alloc)?/[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}(?:/|$)`)

// fileModes finds a configuration that any local user can replace, now or in Nomad's next allocation.
func fileModes(f *Facts) (findings []Finding) {
	for _, e := range f.Exposed {
		finding := Finding{
			Status: Warning, Found: fmt.Sprintf("any local user may write %s, and so replace %s", e.Writable, e.Path),
			Cost: "that user can add a hook, which runs with the agent's privileges and token", Fix: shell("chmod", "o-w", e.Writable),
		}
		if match := nomadTask.FindStringSubmatch(e.Writable); match != nil { // Nomad sets the modes inside each allocation
			finding.Found = "any local user may enter Nomad's directory " + match[1]
			finding.Fix = shell("chmod", "700", match[1])
			finding.Cost = "that user can replace the program of a task that is starting, and so become root; " +
				"but after the fix, raw_exec tasks with a user cannot start on this client"
		}
		if !slices.ContainsFunc(findings, func(found Finding) bool { return found.Fix == finding.Fix }) {
			findings = append(findings, finding)
		}
	}
	return findings
}

// runningFiles returns the paths that this host's agents were started with, except in containers. Under Nomad, an
// operator would have to search for them.
func runningFiles() (paths []string) {
	for process, args := range agentProcesses("consul-vip") {
		for flag, value := range flagsIn(args) {
			if flag == "config" && filepath.IsAbs(value) && shares(process, "root") {
				paths = append(paths, value)
			}
		}
	}
	slices.Sort(paths)
	return paths
}

// readExposed returns those of the files and directories of a configuration that any user can replace.
func readExposed(paths []string) (exposed []exposedPath) {
	for _, path := range withEntries(paths) {
		path, _ = filepath.Abs(path)
		dir, _ := filepath.EvalSymlinks(filepath.Dir(path))
		target, _ := filepath.EvalSymlinks(path)
		for _, way := range []string{target, filepath.Join(dir, filepath.Base(path)), path} {
			if writable := writableOn(way); writable != "" {
				exposed = append(exposed, exposedPath{path, writable})
				break
			}
		}
	}
	return exposed
}

// withEntries adds the files that an agent may read from the directories among paths.
func withEntries(paths []string) []string {
	all := slices.Clone(paths)
	for _, dir := range paths {
		entries, _ := os.ReadDir(dir) // a file has none
		for _, entry := range entries {
			if ext := strings.ToLower(filepath.Ext(entry.Name())); ext == ".hcl" || ext == ".json" {
				all = append(all, filepath.Join(dir, entry.Name()))
			}
		}
	}
	return all
}

// writableOn returns the first part of an absolute path by which any user can change what the path leads to, or an empty
// string. It ends at a symbolic link, and at a directory that other users may not enter. An allocation that the agent has closed
// does not count as such, because the next one is open again until its task starts.
func writableOn(path string) string {
	const (
		othersWrite = 0o002
		othersEnter = 0o001
	)
	at := "/"
	for name := range strings.SplitSeq(path, "/") {
		at = filepath.Join(at, name)
		info, err := os.Lstat(at)
		if err != nil {
			break
		}
		switch mode := info.Mode(); {
		case mode.IsDir() && mode&othersEnter == 0 && !nomadTask.MatchString(at), !mode.IsDir() && !mode.IsRegular():
			return ""
		case mode&othersWrite != 0 && (mode&fs.ModeSticky == 0 || at == path): // in a sticky directory, others can only add files
			return at
		}
	}
	return ""
}
