package needs

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
)

// outcome records how a test was ended.
type outcome struct {
	testing.TB
	end string
}

func (o *outcome) Skipf(format string, args ...any)  { o.end = "skip: " + fmt.Sprintf(format, args...) }
func (o *outcome) Fatalf(format string, args ...any) { o.end = "fail: " + fmt.Sprintf(format, args...) }

func TestProgram(t *testing.T) {
	for _, c := range []struct{ program, integration, ci, core, want string }{
		{"sh", "1", "true", "", "^$"},
		{"no-such-program", "", "", "", "^skip: needs no-such-program"},
		{"no-such-program", "1", "", "", "^fail: needs no-such-program"},
		{"no-such-program", "", "true", "", "^fail: needs no-such-program"},
		{"sh", "1", "", "1", "^fail: needs sh, so"},
	} {
		t.Setenv("INTEGRATION", c.integration)
		t.Setenv(CoreEnv, c.core)
		t.Setenv("CI", c.ci)
		o := &outcome{TB: t}
		Program(o, c.program)
		assert.Regexp(t, c.want, o.end, "%+v", c)
	}
}
