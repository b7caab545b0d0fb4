package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"
)

// solitary are the tests that run after all others, because the program needs the processors to meet its deadlines.
var solitary = []string{"TestThousandsOfAddresses"}

// lab runs the tests below integration. Most of their time they wait, and many disturb a whole
// lab, so several processes with labs of their own divide them.
func (s *suite) lab(ctx context.Context) {
	dir, err := filepath.Abs("bin")
	if err != nil {
		s.report.fail("lab", err.Error())
		return
	}
	bin := binaries(dir)
	if !s.step("make programs", command(ctx, "make", "--no-print-directory", "programs")) ||
		!s.step("compiling the lab's tests", bin.compile(ctx, s.rooms)) {
		return
	}
	var tests, last []labTest
	for _, t := range s.labTests(ctx, bin) {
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
				for _, part := range b.byRoom() {
					s.test(fmt.Sprintf("batch %d in %s", i+1, part[0].room), bin.run(ctx, part))
				}
				return nil
			})
		}
		_ = labs.Wait() // the report has the failures
	})
	if s.tools {
		packages := s.list("go list", bin.goIn(ctx, "", "list", "-e", "./..."))
		packages = slices.DeleteFunc(packages, func(p string) bool { return !needsLab(p) || slices.Contains(s.rooms, path.Base(p)) })
		s.test("tests of the lab's tools", bin.goIn(ctx, "", append([]string{"test", "-json", "-count=1", "-p", "1"}, packages...)...))
	}
	running.Wait()
	for _, t := range last {
		s.test(t.name, bin.run(ctx, batch{t}))
	}
}

// labTests lists the tests that are to run, by room.
func (s *suite) labTests(ctx context.Context, bin binaries) (tests []labTest) {
	for _, room := range s.rooms {
		parallel, err := parallelTests(filepath.Join("integration", room))
		if err != nil {
			s.report.fail("reading the tests of "+room, err.Error())
		}
		for _, name := range s.list("listing the tests of "+room, command(ctx, bin.of(room), "-test.list=^Test")) {
			if s.only.MatchString(name) {
				tests = append(tests, labTest{room, name, slices.Contains(parallel, name)})
			}
		}
	}
	return tests
}

// binaries is the absolute path of the directory with consul-vip and the compiled tests.
type binaries string

// of returns the compiled tests of a room.
func (b binaries) of(room string) string { return filepath.Join(string(b), room+".test") }

// compile compiles the tests of some rooms.
func (b binaries) compile(ctx context.Context, rooms []string) *exec.Cmd {
	args := []string{"test", "-c", "-o", string(b) + "/"}
	for _, room := range rooms {
		args = append(args, "./"+room)
	}
	return b.goIn(ctx, "", args...)
}

// run runs tests of one room, and prints the events of "go test -json".
func (b binaries) run(ctx context.Context, tests batch) *exec.Cmd {
	room := tests[0].room
	return b.goIn(ctx, room, "tool", "test2json", "-t", "-p", "integration/"+room, b.of(room), "-test.v=test2json",
		"-test.parallel=3", "-test.timeout=60m", "-test.run=^("+strings.Join(tests.names(), "|")+")$")
}

// goIn runs the go command in a directory below integration, with the tests in the lab switched on.
func (b binaries) goIn(ctx context.Context, dir string, args ...string) *exec.Cmd {
	cmd := command(ctx, "go", args...)
	cmd.Env = append(os.Environ(), "INTEGRATION=1", "INTEGRATION_BIN="+filepath.Join(string(b), "consul-vip"))
	cmd.Dir = filepath.Join("integration", dir)
	return cmd
}
