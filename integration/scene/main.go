package scene

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"testing"

	"github.com/consul-vip/consul-vip/integration/lab"
	"github.com/consul-vip/consul-vip/internal/testkit/needs"
)

// programs are the binaries that the tests run.
var programs lab.Programs

// Binary returns the path of the consul-vip under test.
func Binary() string { return programs.ConsulVIP }

// Main is the TestMain of an area, and does not return. After the tests it calls closers, which end what the area's
// tests share, while the shared labs are still there.
func Main(m *testing.M, closers ...func() error) {
	flag.Parse()
	if flag.Lookup("test.list").Value.String() != "" {
		os.Exit(m.Run()) // needs no lab
	}
	if err := lab.Wanted(); err != nil {
		os.Exit(skipAll(m, err))
	}
	code, err := run(m, closers)
	if err != nil {
		fmt.Fprintln(os.Stderr, "integration:", err)
		code = 1
	}
	os.Exit(code)
}

// skipAll gives the reason, which "go test ./..." shows only with -v, and selects no test. Then the area's line
// ends with "[no tests to run]", so nobody takes its "ok" for a result.
func skipAll(m *testing.M, reason error) (code int) {
	fmt.Println("SKIP: each test of this area", reason)
	_ = flag.Set("test.run", "^$") // any text is valid
	return m.Run()
}

// run provides the programs, runs the tests and closes what they share.
func run(m *testing.M, closers []func() error) (code int, err error) {
	others := []lab.Program{lab.Nomad}
	if os.Getenv(needs.CoreEnv) == "" {
		others = append(others, lab.Traefik)
	}
	programs, err = lab.Prepare(context.Background(), lab.Binary(), os.Stderr, others...)
	if err != nil {
		return 1, err
	}
	stalls, err = lab.NewStallMeter()
	if err != nil {
		return 1, err
	}
	code = m.Run()
	for _, closer := range closers {
		err = errors.Join(err, closer())
	}
	return code, errors.Join(err, closeShared(), stalls.Close())
}
