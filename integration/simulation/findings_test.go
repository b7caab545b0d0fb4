package simulation

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var findingsFile = flag.String("findings", "", "`file` in which all parts collect the lesser violations of a fresh seed; default: each one fails the run")

// faultsPerFinding is in how many faults a fresh seed may have one finding. Rare limits of the product and of the judges
// cause about one in 5,000.
const faultsPerFinding = 2000

// A finding is a violation that does not fail a run by itself.
type finding struct{ Kind, Text, Repeat string }

// tolerable reports whether the violations of a cluster are only a finding. Seed 1 is known to have none.
func tolerable(cluster uint64, replayed bool, v *violations) bool {
	return cluster/clustersPerSeed != 1 && !replayed && !v.anyGrave()
}

// appendTo adds the finding to a file in one write, so that the parts of a run can share the file.
func (f finding) appendTo(t *testing.T, name string) {
	file, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	require.NoError(t, err)
	defer file.Close()
	require.NoError(t, json.NewEncoder(file).Encode(f))
}

type findings []finding

func readFindings(t *testing.T, name string) (all findings) {
	lines, err := os.ReadFile(name)
	require.NoError(t, err)
	for line := range bytes.Lines(lines) {
		var f finding
		require.NoError(t, json.Unmarshal(line, &f))
		all = append(all, f)
	}
	return all
}

func (all findings) tooMany(faults int) bool { return len(all)*faultsPerFinding > faults }

// String lists the findings by kind.
func (all findings) String() string {
	byKind := map[string]findings{}
	for _, f := range all {
		byKind[f.Kind] = append(byKind[f.Kind], f)
	}
	var b strings.Builder
	for _, kind := range slices.Sorted(maps.Keys(byKind)) {
		fmt.Fprintf(&b, "%4d %s\n", len(byKind[kind]), kind)
		for _, f := range byKind[kind] {
			first, _, _ := strings.Cut(f.Text, "\n")
			fmt.Fprintf(&b, "       %s  # %s\n", f.Repeat, first)
		}
	}
	return b.String()
}

// TestFindingsAreFew judges all parts of a run together. One part of many would exceed its share by chance.
func TestFindingsAreFew(t *testing.T) {
	if *findingsFile == "" {
		t.Skip("needs the findings of a run: make simulate runs it")
	}
	all := readFindings(t, *findingsFile)
	fmt.Printf("findings in %d faults: %d\n%s", *faults, len(all), all)
	if all.tooMany(*faults) {
		t.Errorf("expected at most one finding in %d faults, saw %d in %d", faultsPerFinding, len(all), *faults)
	}
}

func TestFindingsAreCountedByKind(t *testing.T) {
	name := filepath.Join(t.TempDir(), "findings")
	for _, f := range []finding{{"late", "a\nb", "make 1"}, {"history", "c", "make 2"}, {"late", "d", "make 3"}} {
		f.appendTo(t, name)
	}
	all := readFindings(t, name)
	assert.Equal(t, "   1 history\n       make 2  # c\n   2 late\n       make 1  # a\n       make 3  # d\n", all.String())
	assert.False(t, all.tooMany(6000))
	assert.True(t, all.tooMany(5999))
}

func TestOnlyAFreshSeedHasFindings(t *testing.T) {
	var v violations
	for range mostTexts {
		v.add("%s took %s to stop", "h1", sec)
	}
	assert.True(t, tolerable(7_000_313, false, &v))
	assert.False(t, tolerable(7_000_313, true, &v), "a replay")
	assert.False(t, tolerable(1_000_313, false, &v), "seed 1")
	v.add("two hosts answer for %s", "10.77.0.100")
	assert.False(t, tolerable(7_000_313, false, &v), "two owners after lesser violations")
	assert.Contains(t, v.String(), "two hosts")
}
