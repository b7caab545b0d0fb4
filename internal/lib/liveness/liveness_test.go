package liveness_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/lib/liveness"
)

func TestStuck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		loops := liveness.New()
		watch, renewal := loops.Add("watch"), loops.Add("renewal")
		time.Sleep(time.Hour)
		require.Empty(t, loops.Stuck(), "none has begun to turn")

		watch.Turn(time.Second)
		renewal.Turn(3 * time.Second)
		time.Sleep(time.Second)
		require.Empty(t, loops.Stuck())
		time.Sleep(time.Second)
		require.Equal(t, []liveness.Stuck{{Name: "watch", Late: time.Second}}, loops.Stuck())
		time.Sleep(2 * time.Second)
		require.Equal(t, []liveness.Stuck{{Name: "renewal", Late: time.Second}, {Name: "watch", Late: 3 * time.Second}}, loops.Stuck())

		watch.Turn(time.Second)
		renewal.Wait()
		require.Empty(t, loops.Stuck(), "both turn again")
		time.Sleep(time.Hour)
		require.Equal(t, []liveness.Stuck{{Name: "watch", Late: time.Hour - time.Second}}, loops.Stuck())
		watch.End()
		renewal.End()
		require.Empty(t, loops.Stuck())
	})
}

func TestNobodyWantsToKnow(t *testing.T) {
	var loops *liveness.Loops
	loop := loops.Add("watch")
	loop.Turn(0)
	loop.Wait()
	loop.End()
	require.Nil(t, loops.Stuck())
}
