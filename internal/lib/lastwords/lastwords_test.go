package lastwords

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestIn(t *testing.T) {
	for _, test := range [][2]string{
		{"lost", `{"@message":"session ended","reason":"other"}` + "\n" + `{"@message":"consul-vip stopped","reason":"lost"}`},
		{"lost exit_code=4", "[ERROR] consul-vip stopped: reason=lost exit_code=4\nconsul-vip: earlier"},
		{"Invalid address", "1: token = secret\nError: Invalid address\nconsul-vip: the configuration has 1 problem"},
		{"vip.hcl:1:18: Error: Unsupported argument", "   1: token = secret\nvip.hcl:1:18: Error: Unsupported argument\nconsul-vip: the configuration has 1 problem"},
		{"", `{"@message":"configuration not reloaded","error":"vip.hcl:1:18: Error: Unsupported argument"}`},
		{"failed at step GROUP spawning consul-vip", "Failed to start consul-vip.service\nconsul-vip.service: Failed at step GROUP spawning consul-vip"},
		{"", "Failed to start consul-vip.service"},
	} {
		assert.Equal(t, test[0], In(strings.Split(test[1], "\n")))
	}
}
