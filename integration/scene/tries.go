package scene

import (
	"fmt"
	"path"
	"sync"
	"testing"
)

// mostTries is how often a test runs while the machine makes it miss.
const mostTries = 5

// tries has the name of each try that is running, and whether it must be repeated.
var tries sync.Map

// Tries runs a test again, from its start, after the machine has made it miss; see [Checks.Missed]. One that misses
// every time fails: a machine that is always busy must not hide a program that is always late. The test must not call
// t.Parallel.
func Tries(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	for i := range mostTries {
		var name string
		passed := t.Run(fmt.Sprint("try ", i+1), func(t *testing.T) {
			name = t.Name()
			tries.Store(name, false)
			test(t)
		})
		if again, _ := tries.LoadAndDelete(name); !passed || again != true {
			return
		}
	}
	t.Errorf("expected one of %d tries to be in time, saw none", mostTries)
}

// RunTries is [Tries] in a subtest.
func RunTries(t *testing.T, name string, test func(t *testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { Tries(t, test) })
}

// tryAgain skips a test, and has the try around it repeated. Without one the test fails, because a skip would hide it.
func tryAgain(t testing.TB, reason string) {
	t.Helper()
	for name := t.Name(); name != "."; name = path.Dir(name) {
		if _, running := tries.Load(name); running {
			tries.Store(name, true)
			t.Skip(reason)
			return
		}
	}
	t.Fatal(reason + "; the test needs scene.Tries to be repeated")
}
