package cli

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/internal/agent/vip"
	"github.com/consul-vip/consul-vip/internal/cli/announce"
	"github.com/consul-vip/consul-vip/lease"
	"github.com/consul-vip/consul-vip/lease/consul"
)

// TestReleasedExitCodes has the codes of the last release for causes that need a cluster or a
// network. Package internal/compat runs the program for the others.
func TestReleasedExitCodes(t *testing.T) {
	for code, errs := range map[int][]error{
		1: {lease.ErrNodeTaken},
		2: {consul.ErrDatacenter},
		3: {errImport},
		4: {lease.ErrLockLost, lease.ErrSessionLost, vip.ErrAddressLost},
		5: {vip.ErrConflict, announce.ErrConflict, errSeveral},
	} {
		for _, err := range errs {
			assert.Equal(t, code, exitCode(err), "%v", err)
		}
	}
}
