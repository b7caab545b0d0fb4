package scene

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Recorder is a test that remembers its failures. While a subtest runs, T is the
// subtest.
type Recorder struct {
	*testing.T
	failures []string
}

// Errorf fails the test. Testify calls it.
func (r *Recorder) Errorf(format string, args ...any) {
	r.Helper()
	message := fmt.Sprintf(format, args...)
	r.failures = append(r.failures, r.Name()+summary(message))
	r.T.Errorf("%s", message)
}

var (
	// sections finds the parts of a message by testify, each with a title.
	sections = regexp.MustCompile(`(?m)^\t([A-Z][A-Za-z ]+):[ \t]+`)
	// unequal matches a message about two values.
	unequal = regexp.MustCompile(`^Not equal: expected: (.*) actual : (.*)$`)
)

// summary makes one line of a message by testify.
func summary(message string) string {
	parts, place := make(map[string]string), ""
	starts := sections.FindAllStringSubmatchIndex(message, -1)
	for i, at := range starts {
		end := len(message)
		if i+1 < len(starts) {
			end = starts[i+1][0]
		}
		parts[message[at[2]:at[3]]] = message[at[1]:end]
	}
	for line := range strings.FieldsSeq(parts["Error Trace"]) { // the innermost call first
		if place == "" || strings.Contains(line, "_test.go:") { // a cleanup has no test in its trace
			place = fmt.Sprintf(" (%s)", filepath.Base(line))
		}
	}
	what, _, _ := strings.Cut(parts["Error"], "Diff:")
	what = strings.Join(strings.Fields(what), " ")
	what = unequal.ReplaceAllString(what, "expected $1, saw $2")
	what = strings.Replace(what, "Received unexpected error:", "expected no error, saw", 1)
	if note := strings.Join(strings.Fields(parts["Messages"]), " "); note != "" {
		what = note + ": " + what
	}
	return place + ": " + what
}
