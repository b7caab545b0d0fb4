package cli

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"
)

// linkedVersion is main.version, which packagers set with the linker.
var linkedVersion string

func versionHelp() string { return help("version", "\n  Prints the version.", nil) }

func (c *console) runVersion(args []string) int {
	if err := parse(flagSet("version", c.stderr), args); err != nil {
		return exitCode(err)
	}
	fmt.Fprintln(c.stdout, versionLine())
	return exitOK
}

func versionLine() string {
	return fmt.Sprintf("consul-vip %s %s %s/%s", buildVersion(), runtime.Version(), runtime.GOOS, runtime.GOARCH)
}

// sourceVersion is the content of the file VERSION, which go:embed cannot reach from here.
const sourceVersion = "0.18.0"

// buildVersion is the version that the linker has set, or else what `go install` has recorded.
func buildVersion() string {
	if linkedVersion != "" {
		return linkedVersion
	}
	if info, ok := debug.ReadBuildInfo(); ok {
		return versionOf(info)
	}
	return sourceVersion + "+dev"
}

// versionOf names a build from a checkout as `make build` does, such as 0.3.0+1a2b3c4. Go's own
// name for a commit without a tag would begin with 0.0.0.
func versionOf(info *debug.BuildInfo) string {
	var commit, dirty string
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision":
			commit = s.Value
		case s.Key == "vcs.modified" && s.Value == "true":
			dirty = ".dirty"
		}
	}
	if commit != "" {
		return fmt.Sprintf("%s+%.7s%s", sourceVersion, commit, dirty)
	}
	if tagged, ok := strings.CutPrefix(info.Main.Version, "v"); ok {
		return tagged
	}
	return sourceVersion + "+dev"
}
