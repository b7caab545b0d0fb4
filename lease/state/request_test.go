package state

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestRequestThatNamesTheSuccessor(t *testing.T) {
	asked := served.with(keys{".members/h3": `{"vips":{"a":200}}@s3`, "a/release": "h1 to h3\n"})
	for name, test := range map[string]struct {
		keys   keys
		to     string
		reason error
	}{
		"not the best placed":      {nil, "h3", ErrMoved},
		"pinned to it":             {keys{"a/pin": "h3"}, "h3", ErrMoved},
		"for another owner":        {keys{"a/release": "h2 to h3"}, "", nil},
		"to the owner":             {keys{"a/release": "h1 to h1"}, "", nil},
		"no member":                {keys{"a/release": "h1 to h4"}, "", nil},
		"drained":                  {keys{".drain/h3": ""}, "", nil},
		"pinned to another":        {keys{"a/pin": "h2"}, "h2", ErrPinned},
		"a drain does not wait":    {keys{".drain/h3": "", ".drain/h1": ""}, "h2", ErrDrained},
		"it has become ineligible": {keys{".members/h3": `{"vips":{}}@s3`}, "", nil},
	} {
		got := asked.with(test.keys).state().Transfer("a", "h1", 0)
		assert.Equal(t, test.reason, got.Reason, name)
		assert.Equal(t, test.to, got.To.Node, name)
		assert.Equal(t, test.to == "h3", got.Request != 0, "%s: whether the request is accepted", name)
	}
}
