// Command suite runs the parts of the test suite that its arguments name: site, unit and lab.
// It goes on after a part has failed. Its last lines name the tests that were skipped and those
// that failed, and count them. It must run in the root of the repository.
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
	s := suite{report: newReport(os.Stdout)}
	flag.IntVar(&s.labs, "labs", min(runtime.NumCPU()+1, mostLabs), "`number` of processes that run tests in labs side by side")
	flag.Func("race", "`packages` whose unit tests run with the race detector, instead of without it", func(list string) error {
		s.race = strings.Fields(list)
		return nil
	})
	area := flag.String("area", "", "the one `room` below integration whose tests run in the lab")
	only := flag.String("run", "", "regular `expression` for the tests that run in the lab")
	flag.Parse()
	parts := map[string]func(context.Context){"site": s.site, "unit": s.unit, "lab": s.lab}
	for _, name := range flag.Args() {
		if parts[name] == nil {
			refuse(fmt.Errorf("%q is not site, unit or lab", name))
		}
	}
	if s.labs < 1 {
		refuse(errors.New("-labs must be at least 1"))
	}
	var err error
	s.rooms, err = findRooms("integration", *area)
	if err != nil {
		refuse(err)
	}
	s.only, err = regexp.Compile(*only)
	if err != nil {
		refuse(fmt.Errorf("-run: %w", err))
	}
	s.tools = *area == "" && *only == ""
	code := lab.Main("suite", func(ctx context.Context) error {
		for _, name := range flag.Args() {
			parts[name](ctx)
		}
		return nil
	})
	if code == 0 && !s.report.summarize() {
		code = lab.ExitFailed
	}
	os.Exit(code)
}

// refuse ends the program because of its command line.
func refuse(err error) {
	fmt.Fprintln(os.Stderr, "suite:", err)
	os.Exit(lab.ExitUsage)
}
