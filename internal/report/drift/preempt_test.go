package drift

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
)

func TestPreemptOfOneBlock(t *testing.T) {
	// The first blocks have preempt, and the others do not.
	for _, test := range []struct {
		with, without int
		want          map[string]bool
	}{
		{1, 0, map[string]bool{"10.0.0.1": true}},
		{0, 1, map[string]bool{"10.0.0.1": false}},
		{1, 11, map[string]bool{"10.0.0.1": true, "10.0.0.2": false, "10.0.0.11": false}},
		{11, 1, map[string]bool{"10.0.0.1": true, "10.0.0.11": true, "10.0.0.12": false}},
		{9, 20, map[string]bool{"10.0.0.1": true, "10.0.0.9": true}}, // the summary is clipped
	} {
		var blocks []block
		for i := range test.with + test.without {
			blocks = append(blocks, block{fmt.Sprint("10.0.0.", i+1), &config.VIP{Priority: i}})
		}
		text := summary(blocks, blockKey{value: func(v *config.VIP) string { return fmt.Sprint(v.Priority < test.with) }})
		for name, want := range test.want {
			assert.Equal(t, want, mayBeTrue(text, name), "%s in %q", name, text)
		}
	}
}
