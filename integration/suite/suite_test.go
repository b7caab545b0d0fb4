package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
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
			func TestBad(t *testing.T) { t.Log("FAILED TestBad (a_test.go:3): in short"); t.Fatal("the cause") }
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
    (a_test.go:3): in short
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

func TestStrictReportFailsForASkippedTest(t *testing.T) {
	for skipped, ok := range map[string]bool{"TestA/try_1": true, "TestB": false} {
		var out strings.Builder
		r := newReport(&out)
		r.strict = true
		r.read(strings.NewReader(fmt.Sprintf(`{"Action":"output","Package":"p","Test":%q,"Output":"    a.go:1: needs root"}
{"Action":"skip","Package":"p","Test":%[1]q}
{"Action":"pass","Package":"p","Test":"TestA"}`, skipped)))
		require.Equal(t, ok, r.summarize(), skipped)
		require.Contains(t, out.String(), "needs root")
	}
}

func TestFindVersions(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("mine", []byte("#!/bin/sh\necho Mine v9.9.9; echo Revision\n"), 0o755))
	t.Setenv("CONSUL_BIN", "./mine")
	t.Setenv("NOMAD_BIN", "./missing")
	var out strings.Builder
	s := suite{report: newReport(&out)}
	require.False(t, s.findVersions(t.Context()))
	require.Regexp(t, `^testing Mine v9.9.9, /.*/mine\nFAIL  nomad\nNOMAD_BIN: `, out.String())
	require.True(t, filepath.IsAbs(os.Getenv("CONSUL_BIN")))
}

func TestBatches(t *testing.T) {
	var tests []labTest
	for _, area := range []string{"one P Q a b c d e f g h i j k l m n o", "platform S y", "two R p q r s t u v", "three w x"} {
		words := strings.Fields(area)
		for _, name := range words[1:] {
			tests = append(tests, labTest{words[0], name, slices.Contains([]string{"P", "Q", "R", "S"}, name)})
		}
	}
	// A "+" separates the processes of a batch.
	for n, want := range map[int][]string{
		1: {"P Q a b c d e f g h i j k l m n o + S y + R p q r s t u v + w x"},
		2: {"S y", "P Q + R", "a b c d e f g h", "i j k l m n o", "p q r s t u v", "w x"},
		5: {"S y", "P + R", "Q", "a b c d e", "f g h i j", "k l m n o", "p q r s t u v", "w x"},
	} {
		var got []string
		for _, b := range batches(tests, n) {
			var processes []string
			for _, part := range b.byArea() {
				processes = append(processes, strings.Join(part.names(), " "))
			}
			got = append(got, strings.Join(processes, " + "))
		}
		require.Equal(t, want, got, "%d at a time", n)
	}
	require.Equal(t, []batch{tests[3:4]}, batches(tests[3:4], 9))
}

func TestFindTests(t *testing.T) {
	areas, err := findAreas("..", "")
	require.NoError(t, err)
	tests, err := findTests("..", areas)
	require.NoError(t, err)
	require.Subset(t, tests, []labTest{
		{"outage", "TestKeeperGivesWay", true},
		{"outage", "TestKeepUnderSystemd", true},
		{"outage", "TestAgentRestart", false}, // only its subtests are parallel
	})
	require.NotContains(t, batch(tests).names(), "TestMain")
	require.Subset(t, batch(tests).names(), slices.Concat(coreLabTests, gateLabTests, versionTests, solitary), "a test was renamed")
}

func TestCoreAndGateShareTheUnitTests(t *testing.T) {
	lease, config, cli, examples := module+"lease", module+"config", module+"internal/cli", module+"examples"
	packages := []string{lease, config, cli, examples, simulation, module + "integration/outage"}
	require.Equal(t, []unitRun{{[]string{lease, cli, "-skip=" + toolTests}, true}, {[]string{config, "-skip=" + toolTests}, false}}, core.unitRuns(packages))
	require.Equal(t, []unitRun{{[]string{cli, "-run=" + toolTests}, true}, {[]string{examples}, false}}, gate.unitRuns(packages))
	require.Equal(t, []unitRun{{[]string{lease, cli}, true}, {[]string{config, examples}, false}}, all.unitRuns(packages))
}

func TestEachLabTestIsInOneScope(t *testing.T) {
	for name, in := range map[string]scope{"TestStop": core, "TestIngressTutorial": gate, "TestThousandsOfAddresses": rest} {
		for _, s := range []scope{core, gate, rest, all} {
			require.Equal(t, s == in || s == all, s.hasLabTest(name), "%s in %s", name, s)
		}
	}
}

func TestCoreAndGateShareTheScripts(t *testing.T) {
	scripts, err := findTests("..", []string{"simulation"})
	require.NoError(t, err)
	require.Subset(t, batch(scripts).names(), longScripts, "a test was renamed")
	skipped := regexp.MustCompile(strings.TrimPrefix(core.scripts(), "-skip="))
	inGate := regexp.MustCompile(strings.TrimPrefix(gate.scripts(), "-run="))
	for _, name := range batch(scripts).names() {
		require.Equal(t, slices.Contains(longScripts, name), inGate.MatchString(name), "%s in the gate", name)
		require.Equal(t, inGate.MatchString(name) || name == "TestSimulate", skipped.MatchString(name), "%s is not in the core", name)
	}
}

func TestTimes(t *testing.T) {
	var events, out strings.Builder
	for i := range 12 {
		fmt.Fprintf(&events, `{"Action":"pass","Package":"p","Test":"Test%d/parallel","Elapsed":%[1]d}`+"\n", i)
		fmt.Fprintf(&events, `{"Action":"pass","Package":"p","Test":"Test%d"}`+"\n", i)
	}
	r := newReport(&out)
	r.phase("unit tests")()
	r.read(strings.NewReader(events.String()))
	r.summarize()
	require.Regexp(t, `slowest tests:\n +11s  p Test11\n(.*\n){8} +2s  p Test2\nphases:\n +\w+  unit tests\n24 passed`, out.String())
}

// A target that fails in the background fails the run. One that fails first also ends it.
func TestTargetsThatFail(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("Makefile", []byte("good:\n\t@true\nbad:\n\t@false\n"), 0o644))
	for first, want := range map[string]string{"good": "1 passed, 1 failed", "bad": "0 passed, 1 failed"} {
		var out strings.Builder
		s := suite{report: newReport(&out)}
		s.run(t.Context(), []string{first}, nil, []string{"bad", "good"})
		require.False(t, s.report.summarize())
		require.Contains(t, out.String(), "failed: make bad\n"+want)
	}
}

func TestFindAreas(t *testing.T) {
	areas, err := findAreas("..", "")
	require.NoError(t, err)
	require.Subset(t, areas, []string{"outage", "platform"})
	require.NotContains(t, areas, "scene")

	areas, err = findAreas("..", "outage")
	require.NoError(t, err)
	require.Equal(t, []string{"outage"}, areas)

	_, err = findAreas("..", "lab")
	require.ErrorContains(t, err, `there is no area "lab": the areas are limits, `)
	_, err = findAreas(t.TempDir(), "")
	require.ErrorContains(t, err, "has no tests")
}
