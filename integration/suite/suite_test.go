package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestReport runs the real "go test" on packages that end in every way.
func TestReport(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "go.mod"), []byte("module m\n"), 0o644))
	for name, code := range map[string]string{
		"mixed": `func TestGood(t *testing.T) { t.Log("not shown") }
			func TestBad(t *testing.T) { t.Fatal("the cause") }
			func TestSkip(t *testing.T) { t.Cleanup(func() { t.Log("after") }); t.Skip("needs Nomad") }`,
		"broken":  `func TestBroken(t *testing.T) { undeclared() }`,
		"crashes": `func TestCrash(t *testing.T) { go panic("in a goroutine"); select {} }`,
	} {
		require.NoError(t, os.Mkdir(filepath.Join(dir, name), 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name, "a_test.go"), []byte("package a\nimport \"testing\"\n"+code), 0o644))
	}
	var out strings.Builder
	s := suite{report: newReport(&out)}
	s.test("no events", command(t.Context(), "false"))
	s.test("tests", command(t.Context(), "go", "-C", dir, "test", "-json", "-vet=off", "./..."))

	require.False(t, s.report.summarize())
	for _, text := range []string{"the cause", "undefined: undeclared", "panic: in a goroutine"} {
		require.Contains(t, out.String(), text)
	}
	require.NotContains(t, out.String(), "not shown")
	_, summary, _ := strings.Cut(out.String(), "\nskipped: ")
	require.Equal(t, `needs Nomad; after
    m/mixed TestSkip
failed: m/broken
failed: m/crashes TestCrash
failed: m/mixed TestBad
failed: no events
1 passed, 4 failed, 1 skipped
`, summary)
}

func TestSuccessNeedsATest(t *testing.T) {
	r := newReport(t.Output())
	require.False(t, r.summarize())
	r.pass()
	require.True(t, r.summarize())
}

func TestDivide(t *testing.T) {
	tests := []string{"TestA", "TestNomad", "TestB", "TestDocker", "TestC"}
	for n, want := range map[int][][]string{
		1: {tests},
		3: {{"TestNomad", "TestDocker"}, {"TestA", "TestC"}, {"TestB"}},
		9: {{"TestNomad", "TestDocker"}, {"TestA"}, {"TestB"}, {"TestC"}},
	} {
		require.Equal(t, want, divide(tests, n), "%d processes", n)
	}
}
