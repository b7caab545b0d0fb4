package cli

import (
	"flag"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/cli/docgen/completion"
	"github.com/consul-vip/consul-vip/internal/cli/docgen/manual"
	"github.com/consul-vip/consul-vip/internal/cli/docgen/usage"
	"github.com/consul-vip/consul-vip/internal/testkit/needs"
	"github.com/consul-vip/consul-vip/lease/consul"
)

// update writes the files instead of checking them.
var update = flag.Bool("update", false, "write the manual and the shell completion in packaging")

const (
	manuals     = "../../packaging/man"
	completions = "../../packaging/completions"
)

// TestPackaging holds the manual and the completion against the commands and the pages of docs.
func TestPackaging(t *testing.T) {
	commands := described(t)
	scripts, err := completion.Scripts(commands)
	require.NoError(t, err)
	pages := manual.Sources{
		Commands: commands, Common: consulFlags(),
		Program: read(t, "../../docs/reference/commands.md"), Configuration: read(t, "../../docs/reference/configuration.md"),
		Examples: []string{read(t, "../../examples/minimal.hcl"), read(t, "../../examples/traefik.hcl")},
	}.Pages()
	for dir, want := range map[string]map[string]string{completions: scripts, manuals: pages} {
		if *update {
			rewrite(t, dir, want)
		}
		found, err := filepath.Glob(dir + "/*")
		require.NoError(t, err)
		require.Len(t, found, len(want), "run make docs")
		for name, text := range want {
			require.Equal(t, text, read(t, filepath.Join(dir, name)), "run make docs")
		}
	}
}

// TestEveryCommandIsDocumented finds a command that is missing from the tables for people.
func TestEveryCommandIsDocumented(t *testing.T) {
	page := read(t, "../../docs/reference/commands.md")
	for _, c := range described(t) {
		require.Regexp(t, "(?m)^\\| .*`(consul-vip )?"+c.Name+"\\b", page, "commands.md lacks %s", c.Name)
	}
}

// TestManualIsReadable has mandoc look for mistakes, and for lines that a terminal of 80 columns
// would break. It misses a date: the pages have none, or they would differ with the day on which
// they are written.
func TestManualIsReadable(t *testing.T) {
	needs.Program(t, "mandoc")
	files, err := filepath.Glob(manuals + "/*")
	require.NoError(t, err)
	for _, file := range files {
		complaints, _ := exec.CommandContext(t.Context(), "mandoc", "-T", "lint", "-W", "style", file).CombinedOutput()
		require.Regexp(t, `^mandoc: .*: WARNING: missing date, using "": TH\n$`, string(complaints))
		page, err := exec.CommandContext(t.Context(), "mandoc", "-T", "ascii", file).Output()
		require.NoError(t, err)
		for line := range strings.Lines(overstrike.ReplaceAllString(string(page), "")) {
			require.LessOrEqual(t, len(line), len("\n")+80, "%s: %s", file, line)
		}
	}
}

// overstrike matches what makes the next character bold or underlined.
var overstrike = regexp.MustCompile(`.\x08`)

// TestBashCompletion has shellcheck read the script.
func TestBashCompletion(t *testing.T) {
	needs.Program(t, "shellcheck")
	output, err := exec.CommandContext(t.Context(), "shellcheck", "--shell=bash", completions+"/consul-vip.bash").CombinedOutput()
	require.NoError(t, err, "%s", output)
}

// described reads the help texts of all commands, by name, as they are without variables of this
// environment.
func described(t *testing.T) (list []usage.Command) {
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "CONSUL_VIP_") {
			t.Setenv(name, "")
		}
	}
	for _, name := range slices.Sorted(maps.Keys(commands)) {
		described, err := usage.Read(name, commands[name].synopsis, commands[name].help())
		require.NoError(t, err)
		list = append(list, described)
	}
	return list
}

// consulFlags are the names of the flags that say how to connect to Consul.
func consulFlags() (names []string) {
	fs := flag.NewFlagSet("", flag.ContinueOnError)
	new(consul.Flags).Register(fs)
	fs.VisitAll(func(f *flag.Flag) { names = append(names, f.Name) })
	return names
}

// rewrite replaces all files of a directory.
func rewrite(t *testing.T, dir string, files map[string]string) {
	require.NoError(t, os.RemoveAll(dir))
	require.NoError(t, os.MkdirAll(dir, 0o755))
	for name, text := range files {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
}

func read(t *testing.T, file string) string {
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	return string(text)
}
