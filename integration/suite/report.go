package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

// module is left out of the names of packages.
const module = "github.com/consul-vip/consul-vip/"

// event is a line of "go test -json"; see "go doc test2json".
type event struct {
	Action  string
	Package string
	Test    string // or "" if the event is about the package
	Output  string
	Elapsed float64 // seconds
}

// name is what the report calls the event's test or package.
func (e event) name() string {
	return strings.TrimSpace(strings.TrimPrefix(e.Package, module) + " " + e.Test)
}

// report prints results as they come, and sums them up. Subtests count as tests. Its methods
// are safe for concurrent use.
type report struct {
	strict bool // a skipped test fails; set before the first result

	mu      sync.Mutex // guards the following fields, and writing to out
	out     io.Writer
	passed  int
	failed  []string            // names, each with its causes
	skipped map[string][]string // tests, by reason
	times   times
}

func newReport(out io.Writer) *report {
	return &report{out: out, skipped: make(map[string][]string)}
}

// phase prints that a phase begins. The returned function notes its time.
func (r *report) phase(name string) (end func()) {
	r.print("== " + name + "\n")
	return r.measure(name)
}

// measure is phase without the heading.
func (r *report) measure(name string) (end func()) {
	began := time.Now()
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.times.phases = append(r.times.phases, timing{name, time.Since(began)})
	}
}

// timed notes the time of a test.
func (r *report) timed(name string, took time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.times.tests = append(r.times.tests, timing{name, took})
}

// pass counts a test that has passed.
func (r *report) pass() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.passed++
}

// skip counts a test that was skipped.
func (r *report) skip(name, reason string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.skipped[reason] = append(r.skipped[reason], name)
}

// fail counts a failure and prints its output.
func (r *report) fail(name, output string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failed = append(r.failed, name+causes(output))
	fmt.Fprintf(r.out, "FAIL  %s\n%s\n", name, strings.TrimRight(output, "\n"))
}

func (r *report) print(text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fmt.Fprint(r.out, text)
}

// read adds the events of one process, and reports whether a failure was among them.
func (r *report) read(events io.Reader) (failed bool) {
	p := process{report: r, output: make(map[event]*strings.Builder), failed: make(map[string]bool), longest: make(map[event]float64)}
	for lines := bufio.NewReader(events); ; {
		line, err := lines.ReadBytes('\n')
		var e event
		if json.Unmarshal(line, &e) == nil {
			p.add(e)
		} else {
			r.print(string(line))
		}
		if err != nil {
			return len(p.failed) > 0
		}
	}
}

// summarize prints the last lines, and reports whether all went well.
func (r *report) summarize() (ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fmt.Fprintln(r.out)
	r.times.print(r.out)
	skipped := 0
	for _, reason := range slices.Sorted(maps.Keys(r.skipped)) {
		names := slices.Sorted(slices.Values(r.skipped[reason]))
		skipped += len(names)
		fmt.Fprintf(r.out, "skipped: %s\n    %s\n", reason, strings.Join(names, "\n    "))
	}
	for _, name := range slices.Sorted(slices.Values(r.failed)) {
		fmt.Fprintln(r.out, "failed:", name)
	}
	fmt.Fprintf(r.out, "%d passed, %d failed, %d skipped\n", r.passed, len(r.failed), skipped)
	return len(r.failed) == 0 && r.passed > 0
}

// process follows the events of one process that runs tests.
type process struct {
	report  *report
	output  map[event]*strings.Builder // of the tests and packages that have not ended
	failed  map[string]bool            // packages with a failure
	longest map[event]float64          // by test, the seconds of the test or of its slowest subtest
}

func (p *process) add(e event) {
	key := event{Package: e.Package, Test: e.Test}
	if p.output[key] == nil {
		p.output[key] = new(strings.Builder)
	}
	output := p.output[key]
	switch e.Action {
	case "build-output":
		p.report.print(e.Output)
	case "output":
		output.WriteString(e.Output)
	case "pass", "skip", "fail":
		delete(p.output, key)
		if e.Test == "" {
			p.packageEnded(e, output.String())
		} else {
			p.testEnded(e, output.String())
		}
	}
}

func (p *process) testEnded(e event, output string) {
	// Go's time of a test leaves out its parallel subtests.
	name, _, isSubtest := strings.Cut(e.Test, "/")
	test := event{Package: e.Package, Test: name}
	p.longest[test] = max(p.longest[test], e.Elapsed)
	if !isSubtest {
		e.Elapsed = p.longest[test]
		p.report.timed(e.name(), time.Duration(e.Elapsed*float64(time.Second)))
	}
	switch {
	case e.Action == "fail":
		p.fail(e, output)
	case e.Action == "skip" && p.report.strict && !isSubtest: // scene.Tries skips a subtest in order to repeat it
		p.report.fail(e.name()+" could not run: "+messages(output), "")
	case e.Action == "skip":
		p.report.skip(e.name(), messages(output))
	default:
		p.report.pass()
		if e.Elapsed >= 1 && !isSubtest { // quicker ones would only fill the screen
			p.report.print(fmt.Sprintf("ok    %s (%.1fs)\n", e.name(), e.Elapsed))
		}
	}
}

// packageEnded also reports the failures that no test has: those of the build and of TestMain,
// and a timeout or a crash, after which tests never end.
func (p *process) packageEnded(e event, output string) {
	switch e.Action {
	case "pass":
		p.report.print(fmt.Sprintf("ok    %s (%.1fs)\n", e.name(), e.Elapsed))
	case "fail":
		for test, output := range p.output {
			if test.Package == e.Package {
				p.fail(test, output.String())
			}
		}
		if p.failed[e.Package] {
			p.report.print(output)
		} else {
			p.fail(e, output)
		}
	}
}

func (p *process) fail(e event, output string) {
	p.failed[e.Package] = true
	p.report.fail(e.name(), output)
}

// cause matches the line in which a test of the lab repeats a failure, up to a length that suits a summary.
var cause = regexp.MustCompile(`(?m)^ +\S+\.go:\d+: FAILED \S+ (.{1,500})`)

// causes returns the first of those lines. The logs that follow them are so long that only the summary may be kept.
func causes(output string) (lines string) {
	for _, match := range cause.FindAllStringSubmatch(output, 3) {
		lines += "\n    " + match[1]
	}
	return lines
}

// message matches what a test logs, without its position.
var message = regexp.MustCompile(`(?m)^ +\S+\.go:\d+: (.*)$`)

// messages returns all that a test has logged. The events do not tell the reason of a skip from
// what was logged before it, or by a cleanup after it.
func messages(output string) string {
	var all []string
	for _, match := range message.FindAllStringSubmatch(output, -1) {
		all = append(all, match[1])
	}
	return strings.Join(all, "; ")
}
