package main

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// versionTests show whether consul-vip works with a Consul and a Nomad. They run Nomad only under systemd, where it has
// control groups: the raw_exec driver of 1.8.0 to 1.9.7 fails in the tests that hide them.
var versionTests = []string{"TestConformity", "TestQuickStart", "TestNomadGuide", "TestDeploy"}

// findVersions says which Consul and Nomad are tested, and reports whether both are there.
func (s *suite) findVersions(ctx context.Context) bool {
	for _, p := range []lab.Program{lab.Consul, lab.Nomad} {
		if err := s.findVersion(ctx, p); err != nil {
			s.report.fail(string(p), err.Error())
			return false
		}
	}
	return true
}

func (s *suite) findVersion(ctx context.Context, p lab.Program) error {
	path, err := p.Find()
	if err != nil {
		return err
	}
	out, err := command(ctx, path, "version").Output()
	if err != nil {
		return fmt.Errorf("%s version: %w", path, err)
	}
	version, _, _ := strings.Cut(string(out), "\n")
	s.report.print(fmt.Sprintf("testing %s, %s\n", version, path))
	return os.Setenv(p.Env(), path) // the user's may be relative, and the tests run in another directory
}
