package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
)

// suite runs the parts and adds their results to a report.
type suite struct {
	report *report
	labs   int
}

// site builds the documentation, which fails at a dead link.
func (s *suite) site(ctx context.Context) {
	if s.step("make site", command(ctx, "make", "--no-print-directory", "site")) {
		s.report.pass()
	}
}

// unit runs the tests that need no lab.
func (s *suite) unit(ctx context.Context) {
	// Many tests wait for a shell or the kernel, so more run at a time than there are processors.
	atATime := strconv.Itoa(runtime.NumCPU() + 1)
	packages := s.list("go list", command(ctx, "go", "list", "-e", "./..."))
	packages = slices.DeleteFunc(packages, func(p string) bool { return strings.Contains(p, "/integration") })
	s.test("unit tests", command(ctx, "go", append([]string{"test", "-json", "-count=1", "-p", atATime}, packages...)...))
	s.test("tests of the release", command(ctx, "go", "-C", "internal/release", "test", "-json", "-count=1", "./..."))
}

// lab runs the tests below integration. Most of their time they wait, and many disturb a whole
// lab, so several processes with labs of their own divide them.
func (s *suite) lab(ctx context.Context) {
	bin, err := filepath.Abs("bin")
	if err != nil {
		s.report.fail("lab", err.Error())
		return
	}
	tests := filepath.Join(bin, "integration.test")
	inLab := func(args ...string) *exec.Cmd {
		cmd := command(ctx, "go", args...)
		cmd.Env = append(os.Environ(), "INTEGRATION=1", "INTEGRATION_BIN="+filepath.Join(bin, "consul-vip"))
		cmd.Dir = "integration"
		return cmd
	}
	if !s.step("make programs", command(ctx, "make", "--no-print-directory", "programs")) ||
		!s.step("compiling the lab's tests", inLab("test", "-c", "-o", tests)) {
		return
	}
	names := s.list("listing the lab's tests", command(ctx, tests, "-test.list=^Test"))
	var running sync.WaitGroup
	for i, names := range divide(names, s.labs) {
		running.Go(func() {
			s.test(fmt.Sprint("lab ", i+1), inLab("tool", "test2json", "-t", "-p", "integration", tests, "-test.v=test2json",
				"-test.parallel=3", "-test.timeout=60m", "-test.run=^("+strings.Join(names, "|")+")$"))
		})
	}
	packages := s.list("go list", inLab("list", "-e", "./..."))
	packages = slices.DeleteFunc(packages, func(p string) bool { return strings.HasSuffix(p, "/integration") })
	s.test("tests of the lab's tools", inLab(append([]string{"test", "-json", "-count=1", "-p", "1"}, packages...)...))
	running.Wait()
}

// containerTests share a release, Docker engines and a Nomad cluster, which take long to set up.
var containerTests = regexp.MustCompile(`^Test(Nomad|JobFiles|Docker|Package)`)

// divide deals tests out to at most n processes. The first one gets the tests with containers,
// and no others unless it is the only one.
func divide(tests []string, n int) [][]string {
	shares := make([][]string, n)
	dealt := 0
	for _, name := range tests {
		i := 0
		if n > 1 && !containerTests.MatchString(name) {
			i = 1 + dealt%(n-1)
			dealt++
		}
		shares[i] = append(shares[i], name)
	}
	return slices.DeleteFunc(shares, func(share []string) bool { return len(share) == 0 })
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
