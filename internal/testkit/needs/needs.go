// Package needs finds the programs that a test runs.
package needs

import (
	"os"
	"os/exec"
	"testing"
)

// Program returns the path of a program, or skips the test if it is not in PATH. Under "make test", which sets
// INTEGRATION, and with CI=true it fails the test instead: a machine without the program must not approve a change.
func Program(t testing.TB, name string) string {
	t.Helper()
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
