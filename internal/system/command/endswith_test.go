package command

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A program that waits for a dead disk cannot be killed.
func TestCannotBeKilled(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	time.AfterFunc(10*time.Millisecond, cancel)
	require.False(t, endsWith(ctx, ended))
	close(ended)
	require.True(t, endsWith(ctx, ended))
}
