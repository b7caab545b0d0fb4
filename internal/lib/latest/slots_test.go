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

func TestPeriod(t *testing.T) {
	const period, work = 2 * Slot, 3 * time.Millisecond
	now := time.UnixMilli(1_000_100)
	for _, want := range []int64{1_000_500, 1_001_000, 1_001_500} {
		now = now.Add(Period(now, period))
		require.Equal(t, want, now.UnixMilli())
		now = now.Add(work)
	}
}
