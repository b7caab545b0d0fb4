package simulation

import (
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var mutate = flag.Bool("mutations", false, "break the program on purpose, and see whether the simulation finds it")

// mutation breaks the program in one way.
type mutation struct {
	name     string
	file     string // from the root of the module
	from, to string
	want     string // what the simulation reports, as a regular expression
	kinds    string // of the faults that find it soon, or the name of a scripted test; empty: all
}

// root is the root of the module.
var root = filepath.Join("..", "..")

var mutations = slices.Concat(takeoverMutations, leaseMutations, serviceMutations, reloadMutations, keepMutations, successorMutations, poolMutations, availabilityMutations, failoverMutations, historyMutations, restartMutations, lastingMutations, attachMutations)

// apply returns the absolute path of the mutation's file, and its changed text.
func (m mutation) apply(t *testing.T) (file, text string) {
	t.Helper()
	file, err := filepath.Abs(filepath.Join(root, m.file))
	require.NoError(t, err)
	source, err := os.ReadFile(file)
	require.NoError(t, err)
	require.True(t, strings.Contains(string(source), m.from), "%s has no %q", m.file, m.from)
	return file, strings.ReplaceAll(string(source), m.from, m.to)
}

// TestMutationsFit notices a mutation that does not fit the program any more, or does not compile.
func TestMutationsFit(t *testing.T) {
	if race {
		t.Skip("has one goroutine, and is ten times slower with the race detector")
	}
	program := loadProgram(t)
	for _, m := range mutations {
		t.Run(m.name, func(t *testing.T) { require.NoError(t, program.check(m.apply(t))) })
	}
}

// TestMutations breaks the program in several ways and expects that the simulation
// finds each.
func TestMutations(t *testing.T) {
	if !*mutate {
		t.Skip("takes long: make mutations runs it")
	}
	for _, m := range mutations {
		t.Run(m.name, func(t *testing.T) {
			t.Parallel()
			output := m.find(t, m.overlay(t), "0s")
			t.Log(strings.TrimSpace(regexp.MustCompile(".*(" + m.want + ").*").FindString(output)))
		})
	}
}

// TestFewFaults expects that the faults of a violation shrink to few.
func TestFewFaults(t *testing.T) {
	if !*mutate {
		t.Skip("takes long: make mutations runs it")
	}
	m := takeoverMutations[0]
	require.Regexp(t, ` [0-4] faults are enough`, m.find(t, m.overlay(t), "10m"))
}

// TestViolationsRepeat expects that the command which a violation prints gives the same violation and the same digest
// at the first try.
func TestViolationsRepeat(t *testing.T) {
	if !*mutate || !replays(t) {
		t.Skip("takes long, and replays exactly: make mutations runs it")
	}
	report := regexp.MustCompile(`(?s)(: seed [^\n]+).* faults are enough, with the (digest \w+): ([^\n]+)`)
	for _, m := range takeoverMutations[:3] {
		t.Run(m.name, func(t *testing.T) {
			overlay := m.overlay(t)
			output := m.find(t, overlay, "5s")
			match := report.FindStringSubmatch(output)
			require.NotNil(t, match, "no command in: %s", output)
			violation, digest, command := match[1], match[2], match[3]
			t.Log(command)

			again := exec.CommandContext(t.Context(), "sh", "-c", command+` OVERLAY="$0"`, overlay)
			again.Dir = root
			repeated, err := again.CombinedOutput()
			require.Error(t, err)
			require.Contains(t, string(repeated), violation)
			require.Contains(t, string(repeated), digest)
		})
	}
}

// overlay returns the overlay for exact replay with the changed file added, which is not written to the source tree.
func (m mutation) overlay(t *testing.T) string {
	dir := t.TempDir()
	output, err := exec.CommandContext(t.Context(), "go", "run", "./replay", dir).CombinedOutput()
	require.NoError(t, err, "%s", output)
	name := filepath.Join(dir, "overlay.json")
	index, err := os.ReadFile(name)
	require.NoError(t, err)
	var overlay struct{ Replace map[string]string }
	require.NoError(t, json.Unmarshal(index, &overlay))

	file, text := m.apply(t)
	overlay.Replace[file] = filepath.Join(dir, "mutant.go")
	require.NoError(t, os.WriteFile(overlay.Replace[file], []byte(text), 0o600))
	index, err = json.Marshal(overlay)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(name, index, 0o600))
	return name
}

// find simulates the changed program until it shows the mutation's violation, and returns the output.
func (m mutation) find(t *testing.T, overlay, shrink string) string {
	const faults = "12000" // some mistakes need a configuration that few clusters have
	test := "TestSimulate"
	if strings.HasPrefix(m.kinds, "Test") {
		test, m.kinds = m.kinds, ""
	}
	run := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-timeout=0", "-cpu=1", "-overlay", overlay, "-run", test, ".", "-args", "-seed", "1", "-faults", faults, "-kinds", m.kinds, "-out", t.TempDir(),
		"-with", rareOptions[m.name], "-half", "", "-lasting", "3", "-find", m.want, "-enough", "1", "-shrink", shrink)
	run.Env = append(os.Environ(), "GOGC=800") // for the compiler, which takes most of the time
	b, err := run.CombinedOutput()
	output := string(b)
	require.NotContains(t, output, "build failed")
	require.Error(t, err, "the simulation has not found it")
	require.Regexp(t, m.want, output)
	return output
}
