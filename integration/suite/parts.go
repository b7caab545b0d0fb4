package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"github.com/consul-vip/consul-vip/internal/testkit/needs"
)

// suite runs the parts and adds their results to a report.
type suite struct {
	report *report
	labs   int
	areas  []string       // whose tests run in the labs
	tools  bool           // the other packages below integration are tested too
	only   *regexp.Regexp // matches the tests of the areas that run
	scope  scope
	race   bool // the unit tests run with the race detector
}

// run makes the first targets, and then runs the parts. The unit tests and the labs depend on real time, and often
// wait. All other work gets the processor time that they leave.
func (s *suite) run(ctx context.Context, first, parts, beside []string) {
	defer s.report.measure("in all")()
	for _, target := range first {
		if !s.step("make "+target, makeCommand(ctx, target)) {
			return
		}
	}
	var background sync.WaitGroup
	defer background.Wait()
	if slices.Contains(parts, "simulation") {
		background.Go(func() { s.simulation(ctx) })
	}
	background.Go(func() {
		for _, target := range beside {
			s.makeWhenIdle(ctx, target)
		}
	})
	if slices.Contains(parts, "unit") {
		s.unit(ctx)
		if s.scope != core {
			background.Go(func() { s.release(ctx) })
		}
	}
	if slices.Contains(parts, "lab") {
		s.lab(ctx)
	}
}

// goTest returns a command for [suite.test]. Lint runs vet, which would read all dependencies again here.
func goTest(ctx context.Context, args ...string) *exec.Cmd {
	return command(ctx, "go", append([]string{"test", "-json", "-count=1", "-vet=off", "-timeout=1h"}, args...)...)
}

// unit runs the tests that need no lab.
func (s *suite) unit(ctx context.Context) {
	defer s.report.phase("unit tests")()
	for _, run := range s.scope.unitRuns(s.list("go list", command(ctx, "go", "list", "-e", "./..."))) {
		// Many tests wait for a shell or the kernel, so more run at a time than there are processors.
		cmd := goTest(ctx, "-timeout=15m", "-p", strconv.Itoa(runtime.NumCPU()+1))
		if s.race && run.mayRace {
			// On one processor: bubbles of many timers can crash the race detector on several (golang.org/issue/78156).
			cmd.Args = append(cmd.Args, "-race", "-exec", "env GOMAXPROCS=1 CGO_ENABLED=0")
			cmd.Env = append(cmd.Environ(), "CGO_ENABLED=1")
		}
		cmd.Args = append(cmd.Args, run.args...)
		s.test("unit tests", cmd)
	}
}

const simulation = module + "integration/simulation"

// simulation runs the scripted tests in virtual time. With Go's own scheduler instead of the overlay, they could meet a
// rare violation by chance.
func (s *suite) simulation(ctx context.Context) {
	defer s.report.phase("simulation" + inBackground)()
	s.test("simulation", whenIdle(goTest(ctx, "-overlay", "bin/replay/overlay.json", "-cpu=1", s.scope.scripts(), simulation)))
}

// release tests the program that builds releases, which is a module of its own.
func (s *suite) release(ctx context.Context) {
	defer s.report.phase("tests of the release" + inBackground)()
	cmd := goTest(ctx, "./...")
	cmd.Dir = "internal/release"
	s.test("tests of the release", whenIdle(cmd))
}

// makeWhenIdle makes a target, which counts as one test. It prints the output in one piece.
func (s *suite) makeWhenIdle(ctx context.Context, target string) {
	defer s.report.phase("make " + target + inBackground)()
	cmd := whenIdle(makeCommand(ctx, target))
	cmd.Stderr = nil
	out, err := cmd.CombinedOutput()
	if err != nil {
		s.report.fail("make "+target, fmt.Sprintf("%s%v", out, err))
		return
	}
	s.report.print(fmt.Sprintf("%sok    make %s\n", out, target))
	s.report.pass()
}

const inBackground = ", in the background"

// whenIdle changes a command so that it gets only the processor time that no other process wants.
func whenIdle(cmd *exec.Cmd) *exec.Cmd {
	cmd.Args = append([]string{"chrt", "--idle", "0"}, cmd.Args...)
	cmd.Path, cmd.Err = exec.LookPath("chrt")
	return cmd
}

func makeCommand(ctx context.Context, target string) *exec.Cmd {
	return command(ctx, "make", "--no-print-directory", target)
}

// command returns a command that is interrupted, with all its children, when ctx ends.
func command(ctx context.Context, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) }
	return cmd
}

// step runs a command that is no Go test, and reports whether it succeeded.
func (s *suite) step(name string, cmd *exec.Cmd) bool {
	defer s.report.phase(name)()
	cmd.Stdout = os.Stdout
	err := cmd.Run()
	if err != nil {
		s.report.fail(name, err.Error())
	}
	return err == nil
}

// list returns the words that a command prints. None at all are a failure: no test would run.
func (s *suite) list(name string, cmd *exec.Cmd) []string {
	out, err := cmd.Output()
	words := strings.Fields(string(out))
	if err != nil || len(words) == 0 {
		s.report.fail(name, fmt.Sprintf("%d results, error: %v", len(words), err))
	}
	return words
}

// test runs a command that prints the events of "go test -json".
func (s *suite) test(name string, cmd *exec.Cmd) {
	cmd.Env = append(cmd.Environ(), "INTEGRATION=1") // no test may be skipped for lack of a lab or a program
	if s.scope.small() {
		cmd.Env = append(cmd.Env, needs.CoreEnv+"=1")
	}
	events, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		s.report.fail(name, err.Error())
		return
	}
	failed := s.report.read(events)
	if err := cmd.Wait(); err != nil && !failed {
		s.report.fail(name, err.Error())
	}
}
