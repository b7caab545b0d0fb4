package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"
)

// solitary are the tests that run after all others, because the program or Nomad needs the processors to meet a deadline.
var solitary = []string{"TestThousandsOfAddresses", "TestNomadGuide", "TestWaitBesideKeepalived"}

// testsAtOnce is how many parallel tests one process runs at a time.
var testsAtOnce = min(max(runtime.NumCPU(), 2), 3)

// lab runs the tests below integration. Most of their time they wait, and many disturb a whole
// lab, so several processes with labs of their own divide them.
func (s *suite) lab(ctx context.Context) {
	if s.scope == versions && !s.findVersions(ctx) {
		return
	}
	dir, err := filepath.Abs("bin")
	if err != nil {
		s.report.fail("lab", err.Error())
		return
	}
	bin := binaries(dir)
	found, err := findTests("integration", s.areas)
	if err != nil {
		s.report.fail("lab", err.Error())
		return
	}
	wanted := batch(slices.DeleteFunc(found, func(t labTest) bool {
		return !s.only.MatchString(t.name) || !s.scope.hasLabTest(t.name)
	}))
	if len(wanted) == 0 {
		s.report.fail("lab", "no test matches "+s.only.String())
		return
	}
	if !s.step("compiling the lab's tests", bin.compile(ctx, wanted)) {
		return
	}
	defer s.report.phase(fmt.Sprintf("%d tests in the lab", len(wanted)))()
	var tests, last []labTest
	for _, t := range wanted {
		if slices.Contains(solitary, t.name) {
			last = append(last, t)
		} else {
			tests = append(tests, t)
		}
	}
	var running sync.WaitGroup
	running.Go(func() {
		var labs errgroup.Group
		labs.SetLimit(s.labs)
		for i, b := range batches(tests, s.labs) {
			labs.Go(func() error {
				for _, part := range b.byArea() {
					s.test(fmt.Sprintf("batch %d in %s", i+1, part[0].area), bin.run(ctx, part))
				}
				return nil
			})
		}
		_ = labs.Wait() // the report has the failures
	})
	if s.tools {
		s.testTools(ctx, bin)
	}
	running.Wait()
	for _, t := range last {
		s.test(t.name, bin.run(ctx, batch{t}))
	}
}

// testTools tests the packages below integration that are no areas. The gate skips those of their tests that need a lab.
func (s *suite) testTools(ctx context.Context, bin binaries) {
	args := []string{"test", "-json", "-count=1", "-vet=off", "-p", "1"}
	if s.scope == gate {
		args = append(args, "-exec", "env INTEGRATION=")
	}
	packages := s.list("go list", bin.goIn(ctx, "", "list", "-e", "./..."))
	packages = slices.DeleteFunc(packages, func(p string) bool { return !needsLab(p) || slices.Contains(s.areas, path.Base(p)) })
	s.test("tests of the lab's tools", bin.goIn(ctx, "", append(args, packages...)...))
}

// binaries is the absolute path of the directory with consul-vip and the compiled tests.
type binaries string

// of returns the compiled tests of an area.
func (b binaries) of(area string) string { return filepath.Join(string(b), area+".test") }

// compile compiles the areas of some tests.
func (b binaries) compile(ctx context.Context, tests batch) *exec.Cmd {
	args := []string{"test", "-c", "-vet=off", "-ldflags=-s -w", "-o", string(b) + "/"}
	for _, part := range tests.byArea() {
		args = append(args, "./"+part[0].area)
	}
	return b.goIn(ctx, "", args...)
}

// run runs tests of one area, and prints the events of "go test -json".
func (b binaries) run(ctx context.Context, tests batch) *exec.Cmd {
	area := tests[0].area
	return b.goIn(ctx, area, "tool", "test2json", "-t", "-p", "integration/"+area, b.of(area), "-test.v=test2json",
		fmt.Sprint("-test.parallel=", testsAtOnce), "-test.timeout=60m", "-test.run=^("+strings.Join(tests.names(), "|")+")$")
}

// goIn runs the go command in a directory below integration, with the tests in the lab switched on.
func (b binaries) goIn(ctx context.Context, dir string, args ...string) *exec.Cmd {
	cmd := command(ctx, "go", args...)
	cmd.Env = append(os.Environ(), "INTEGRATION=1", "INTEGRATION_BIN="+filepath.Join(string(b), "consul-vip"))
	cmd.Dir = filepath.Join("integration", dir)
	return cmd
}
