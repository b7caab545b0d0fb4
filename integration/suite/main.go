// Command suite runs the parts of the test suite that its arguments name: unit, simulation and lab. It goes on after a
// part has failed. Its last lines say where the time went, name the tests that were skipped and those that failed, and
// count them. It must run in the root of the repository.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"regexp"
	"runtime"
	"strings"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// mostLabs is how many labs run side by side on a large machine. On a small one, so many would keep the agents waiting
// for a processor all the time, and an agent rightly counts no silence while its own timers are late.
const mostLabs = 5

func main() {
	s := suite{scope: all, report: newReport(os.Stdout)}
	flag.IntVar(&s.labs, "labs", min(runtime.NumCPU()+1, mostLabs), "`number` of processes that run tests in labs side by side")
	flag.Func("scope", "which tests run: core, gate, rest, versions or all (default)", s.scope.set)
	flag.BoolVar(&s.race, "race", false, "run the unit tests with the race detector")
	first := flag.String("first", "", "`targets` of make that provide what the tests need")
	beside := flag.String("beside", "", "`targets` of make that run in the processor time which the tests leave")
	area := flag.String("area", "", "the one `area` below integration whose tests run in the lab")
	only := flag.String("run", "", "regular `expression` for the tests that run in the lab")
	flag.Parse()
	for _, name := range flag.Args() {
		if name != "unit" && name != "simulation" && name != "lab" {
			refuse(fmt.Errorf("%q is not unit, simulation or lab", name))
		}
	}
	if s.labs < 1 {
		refuse(errors.New("-labs must be at least 1"))
	}
	var err error
	s.areas, err = findAreas("integration", *area)
	if err != nil {
		refuse(err)
	}
	s.only, err = regexp.Compile(*only)
	if err != nil {
		refuse(fmt.Errorf("-run: %w", err))
	}
	s.tools = *area == "" && *only == "" && !s.scope.small()
	s.report.strict = s.scope == versions
	code := lab.Main("suite", func(ctx context.Context) error {
		s.run(ctx, strings.Fields(*first), flag.Args(), strings.Fields(*beside))
		return nil
	})
	if code == 0 && !s.report.summarize() {
		code = lab.ExitFailed
	}
	if s.scope == core {
		fmt.Println("make ci runs what must pass before a merge, and make test-rest runs the other tests.")
	}
	os.Exit(code)
}

// refuse ends the program because of its command line.
func refuse(err error) {
	fmt.Fprintln(os.Stderr, "suite:", err)
	os.Exit(lab.ExitUsage)
}
