package scene

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestSilenceMeter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stalled atomic.Bool
		m := silenceMeter{answered: time.Now()}
		go m.run(t.Context(), func(context.Context) bool { return !stalled.Load() })
		time.Sleep(time.Minute)
		assert.Less(t, m.longest(), time.Second, "before the stall")
		stalled.Store(true)
		time.Sleep(15 * time.Second)
		assert.InDelta(t, 15, m.longest().Seconds(), 1, "during the stall")
		stalled.Store(false)
		time.Sleep(time.Minute)
		assert.InDelta(t, 15, m.longest().Seconds(), 1, "after the stall")
	})
}
