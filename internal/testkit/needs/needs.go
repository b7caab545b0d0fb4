// Package needs finds the programs that a test runs.
package needs

import (
	"os"
	"os/exec"
	"testing"
)

// CoreEnv is set under "make test", which installs none of these programs.
const CoreEnv = "INTEGRATION_CORE"

// Program returns the path of a program, or skips the test if it is not in PATH. Under "make ci", which sets
// INTEGRATION, and with CI=true it fails the test instead: a machine without the program must not approve a change.
func Program(t testing.TB, name string) string {
	t.Helper()
	if os.Getenv(CoreEnv) != "" {
		t.Fatalf("needs %s, so integration/suite/scope.go must keep it out of make test", name)
		return ""
	}
	path, err := exec.LookPath(name)
	if err == nil {
		return path
	}
	end := t.Skipf
	if os.Getenv("INTEGRATION") != "" || os.Getenv("CI") == "true" {
		end = t.Fatalf
	}
	end("needs %s, which is not in PATH; make deps installs it", name)
	return ""
}
