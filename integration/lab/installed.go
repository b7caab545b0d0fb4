package lab

import (
	"path/filepath"
	"slices"
)

// installDirs are where packages and operators put the files of a program.
var installDirs = []string{
	"etc", "etc/default", "opt", "var/lib", "usr/bin", "usr/local/bin",
	"etc/systemd/system", "lib/systemd/system", "usr/lib/systemd/system", "usr/local/lib/systemd/system",
}

// installed returns the files and directories that Consul, Nomad, Traefik and consul-vip have on the machine whose files
// begin at root. No path leads through a symbolic link, such as /lib.
func installed(root string) (paths []string) {
	for _, dir := range installDirs {
		dir, err := filepath.EvalSymlinks(filepath.Join(root, dir))
		if err != nil {
			continue // not every machine has each
		}
		for _, p := range []Program{Consul, Nomad, Traefik} {
			found, _ := filepath.Glob(filepath.Join(dir, string(p)+"*")) // the pattern is valid
			paths = append(paths, found...)
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}
