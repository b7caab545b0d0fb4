package scene

import (
	"errors"
	"fmt"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
)

// note keeps the failure of a fake test.
type note struct{ text string }

func (n *note) Errorf(format string, args ...any) { n.text = fmt.Sprintf(format, args...) }

// TestFailureInOneLine pins how the failures of the other tests read.
func TestFailureInOneLine(t *testing.T) {
	for want, fail := range map[string]func(n *note){
		`exit code of h1: expected 4, saw 0`: func(n *note) { assert.Equal(n, 4, 0, "exit code of %s", "h1") },
		`expected []string{"h1", "h2"}, saw []string{"h1"}`: func(n *note) {
			assert.Equal(n, []string{"h1", "h2"}, []string{"h1"})
		},
		`expected no error, saw no such lock`: func(n *note) { assert.NoError(n, errors.New("no such\nlock")) },
		`it must run: Should be true`:         func(n *note) { assert.True(n, false, "it must run") },
		`expected h1 to own it, saw "h2"`:     func(n *note) { assert.Fail(n, `expected h1 to own it, saw "h2"`) },
	} {
		var n note
		fail(&n)
		assert.Regexp(t, `^ \(checks_test\.go:\d+\): `+regexp.QuoteMeta(want)+`$`, summary(n.text))
	}
}
