//go:build linux

package cli

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWaitIfBound(t *testing.T) {
	for value, want := range map[string]bool{"": false, "false": false, "true": true} {
		wait, err := waitIfBound(value)
		require.NoError(t, err)
		require.Equal(t, want, wait, value)
	}
	_, err := waitIfBound("soon")
	require.EqualError(t, err, `WAIT_IF_BOUND is "soon", but can only be true or false`)
}
