package scene

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestWithoutNspawnOnlyCIFails(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	for ci, want := range map[string]string{"": "skipped", "true": "failed"} {
		t.Setenv("CI", ci)
		e := &ending{TB: t}
		NeedsSystemd(e)
		assert.Equal(t, want, e.how, "CI=%s", ci)
	}
}
