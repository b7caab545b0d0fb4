package simulation

import (
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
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
	kinds    string // of the faults that find it soon; empty: all
}

// root is the root of the module.
var root = filepath.Join("..", "..")

var mutations = slices.Concat(takeoverMutations, leaseMutations, serviceMutations, reloadMutations, keepMutations, successorMutations, poolMutations, availabilityMutations, failoverMutations, historyMutations, restartMutations)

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
			output, err := simulateMutant(t, m, "4000", "0s")
			if err == nil { // some mistakes need a configuration that few clusters have
				output, err = simulateMutant(t, m, "12000", "0s")
			}
			require.Error(t, err, "the simulation has not found it")
			require.Regexp(t, m.want, output)
			line, _, _ := strings.Cut(output[strings.Index(output, ": seed ")+2:], "\n")
			t.Log(line)
		})
	}
}

// TestFewFaults expects that the faults of a violation shrink to few.
func TestFewFaults(t *testing.T) {
	if !*mutate {
		t.Skip("takes long: make mutations runs it")
	}
	output, err := simulateMutant(t, takeoverMutations[0], "4000", "30s")
	require.Error(t, err)
	require.Regexp(t, `: [0-4] faults are enough: make simulate ONLY=\d+ INJECT=`, strings.ReplaceAll(output, "\n                ", ": "))
}

// simulateMutant runs the simulation of a changed program, which is not written to the
// source tree.
func simulateMutant(t *testing.T, m mutation, faults, shrink string) (output string, err error) {
	file, text := m.apply(t)
	dir := t.TempDir()
	mutant, overlay := filepath.Join(dir, "mutant.go"), filepath.Join(dir, "overlay.json")
	require.NoError(t, os.WriteFile(mutant, []byte(text), 0o600))
	replace, err := json.Marshal(map[string]any{"Replace": map[string]string{file: mutant}})
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(overlay, replace, 0o600))
	run := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-timeout=0", "-overlay", overlay, "-run", "TestSimulate", ".", "-args", "-seed", "1", "-faults", faults, "-kinds", m.kinds, "-out", dir,
		"-with", rareOptions[m.name], "-half", "", "-find", m.want, "-enough", "1", "-shrink", shrink)
	run.Env = append(os.Environ(), "GOGC=800") // for the compiler, which takes most of the time
	b, err := run.CombinedOutput()
	require.NotContains(t, string(b), "build failed")
	return string(b), err
}
