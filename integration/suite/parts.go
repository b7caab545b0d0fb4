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
	"syscall"
)

// suite runs the parts and adds their results to a report.
type suite struct {
	report *report
	labs   int
	rooms  []string       // whose tests run in the labs
	tools  bool           // the other packages below integration are tested too
	only   *regexp.Regexp // matches the tests of the rooms that run
	race   []string       // packages whose unit tests run with the race detector
}

// site builds the documentation, which fails at a dead link.
func (s *suite) site(ctx context.Context) {
	if s.step("make site", command(ctx, "make", "--no-print-directory", "site")) {
		s.report.pass()
	}
}

const simulation = module + "integration/simulation"

// unit runs the tests that need no lab.
func (s *suite) unit(ctx context.Context) {
	// Many tests wait for a shell or the kernel, so more run at a time than there are processors.
	atATime := strconv.Itoa(runtime.NumCPU() + 1)
	packages := s.list("go list", command(ctx, "go", "list", "-e", "./..."))
	packages = slices.DeleteFunc(packages, needsLab)
	test := []string{"test", "-json", "-count=1", "-p", atATime}
	// On one processor: bubbles of many timers can crash the race detector on several (golang.org/issue/78156).
	race := slices.Concat(test, []string{"-race", "-exec", "env GOMAXPROCS=1"})
	if len(s.race) > 0 {
		s.test("unit tests with the race detector", command(ctx, "go", slices.Concat(race, s.race)...))
	}
	packages = slices.DeleteFunc(packages, func(p string) bool { return slices.Contains(s.race, p) || p == simulation })
	s.test("unit tests", command(ctx, "go", slices.Concat(test, packages)...))
	if s.step("make overlay", command(ctx, "make", "--no-print-directory", "overlay")) {
		// With Go's own scheduler, the simulation could meet a rare violation by chance. The soak runs it that way.
		exactly := []string{"-overlay", "bin/replay/overlay.json", "-vet=off", "-cpu=1", simulation}
		s.test("tests of the simulation", command(ctx, "go", slices.Concat(test, exactly)...))
		if len(s.race) > 0 {
			faults := []string{"-timeout=30m", "-run=^TestSimulate$"} // the scripted tests would take ten minutes more
			s.test("simulated faults with the race detector", command(ctx, "go", slices.Concat(race, faults, exactly)...))
		}
	}
	s.test("tests of the release", command(ctx, "go", "-C", "internal/release", "test", "-json", "-count=1", "./..."))
}

// needsLab reports whether a package's tests belong to the part lab. The simulation has no real hosts.
func needsLab(pkg string) bool {
	return strings.Contains(pkg, "/integration") && !strings.Contains(pkg, "/simulation")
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
