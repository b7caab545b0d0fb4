package latest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAlign(t *testing.T) {
	at := func(ms int) time.Time { return time.UnixMilli(int64(1_000_000 + ms)) }
	for _, tt := range []struct{ now, d, want int }{
		{0, 1000, 1000},
		{1, 1000, 999},
		{249, 1000, 751},
		{250, 1000, 1000},
		{100, 1200, 1150},
		{100, 999, 999},
		{100, 0, 0},
	} {
		got := Align(at(tt.now), time.Duration(tt.d)*time.Millisecond)
		require.Equal(t, time.Duration(tt.want)*time.Millisecond, got, "%+v", tt)
	}
}
