package netif

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink/nl"
)

// A table of thousands of addresses that another program changes all the time is read in the end. Without
// it the process would end.
func TestListOfATableThatChanges(t *testing.T) {
	tries := 0
	msgs, err := retryInterrupted(func() ([][]byte, error) {
		tries++
		if tries <= 50 {
			return nil, nl.ErrDumpInterrupted
		}
		return [][]byte{{1}}, nil
	})
	require.NoError(t, err)
	require.Len(t, msgs, 1)

	_, err = retryInterrupted(func() ([][]byte, error) { return nil, nl.ErrDumpInterrupted })
	require.ErrorIs(t, err, nl.ErrDumpInterrupted, "not for ever")
}
