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
		fmt.Fprintln(os.Stderr, "integration: all tests are skipped:", err)
		os.Exit(0)
	}
	code, err := run(m, closers)
	if err != nil {
		fmt.Fprintln(os.Stderr, "integration:", err)
		code = 1
	}
	os.Exit(code)
}

// run provides the programs, runs the tests and closes what they share.
func run(m *testing.M, closers []func() error) (code int, err error) {
	others := []lab.Program{lab.Nomad}
	if os.Getenv(needs.CoreEnv) == "" {
		others = append(others, lab.Traefik, lab.Prometheus)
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
