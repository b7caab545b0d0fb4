package job

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestAContainerCannotChangeTheUser(t *testing.T) {
	file := written(t, "vip.hcl", `vip "10.77.0.1" { require = ["a"] }
check "a" {
  command = ["true"]
  user    = "web"
}
hook "b" {
  on      = ["acquired"]
  command = ["true"]
  user    = "1000:1000"
}`)
	_, _, err := Render(Options{Image: "consul-vip"}, nil, file)
	assert.ErrorContains(t, err, `Impossible user in check "a"`)
	assert.ErrorContains(t, err, `Impossible user in hook "b"`)
	_, _, err = Render(Options{}, nil, file)
	assert.NoError(t, err, "raw_exec, whose clients may have other users than this machine")
}
