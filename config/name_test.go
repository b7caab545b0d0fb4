package config

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestNamesOfServices(t *testing.T) {
	valid := func(format, name string) bool {
		_, err := LoadText("test.hcl", fmt.Appendf(nil, format+"\nvip \"10.77.0.100\" {}", name))
		return err == nil
	}
	for name, want := range map[string]struct{ foreign, own bool }{
		"my-app": {true, true}, "my_app": {true, false}, "my.app": {true, false}, "_app-": {true, false},
		"": {}, "..": {}, "my app": {}, "my/app": {}, "app?x": {},
	} {
		assert.Equal(t, want.foreign, valid(`check "a" { service = %q }`, name), "a check of %q", name)
		assert.Equal(t, want.foreign, valid("pool \"a\" {\naddresses = [\"10.77.1.1\"]\nservices = [%q]\n}", name), "a pool for %q", name)
		assert.Equal(t, want.own, valid(`consul { service = %q }`, name), "the agent's own service %q", name)
	}
	assert.False(t, valid(`check "a" { service = %q }`, "my-*"), "only a pool takes a prefix")
}
