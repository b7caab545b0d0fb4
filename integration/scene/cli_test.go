package scene

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestWhyACommandFailed(t *testing.T) {
	for name, c := range map[string]struct {
		Result
		crashed, blamesConsul bool
	}{
		"no leader":     {Result{Code: 1, Stderr: "exit status 1: consul-vip: Consul does not answer: No cluster leader"}, false, true},
		"no owner":      {Result{Code: 1, Stderr: "exit status 1: consul-vip: 1 address has no owner"}, false, false},
		"a wrong flag":  {Result{Code: 2, Stderr: "exit status 2: flag provided but not defined: -x"}, false, false},
		"a panic":       {Result{Code: 2, Stderr: "exit status 2: panic: no row\n\ngoroutine 1 [running]:"}, true, false},
		"a fatal error": {Result{Code: 2, Stderr: "exit status 2: fatal error: concurrent map writes\n\ngoroutine 7 [running]:"}, true, false},
		"a signal":      {Result{Code: -1, Stderr: "signal: killed"}, true, false},
	} {
		assert.Equal(t, c.crashed, c.Result.crashed(), name)
		assert.Equal(t, c.blamesConsul, c.Result.blamesConsul(), name)
	}
}
