// Package releases lists the commits that users run, with which every later one must be compatible.
// The Makefile reads the same file.
package releases

import (
	_ "embed"
	"strings"
)

// list has a line "COMMIT VERSION" for each release, the oldest first.
//
//go:embed list
var list string

// Release is a commit of this repository and the version that it reports.
type Release struct{ Commit, Version string }

// All returns the releases, the oldest first.
func All() (all []Release) {
	for line := range strings.Lines(list) {
		commit, version, _ := strings.Cut(strings.TrimSpace(line), " ")
		all = append(all, Release{commit, version})
	}
	return all
}

// Last returns the newest release.
func Last() Release {
	all := All()
	return all[len(all)-1]
}

// Commit returns the commit of a version. It panics if there is none.
func Commit(version string) string {
	for _, r := range All() {
		if r.Version == version {
			return r.Commit
		}
	}
	panic("no release " + version)
}
