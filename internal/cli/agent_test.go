//go:build linux

package cli

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWaitIfBound(t *testing.T) {
	for value, want := range map[string]bool{"": false, "false": false, "true": true} {
		t.Setenv(waitVariable, value)
		wait, err := switchedOn(waitVariable)
		require.NoError(t, err)
		require.Equal(t, want, wait, value)
	}
	t.Setenv(waitVariable, "soon")
	_, err := switchedOn(waitVariable)
	require.EqualError(t, err, `WAIT_IF_BOUND is "soon", but can only be true or false`)
}
