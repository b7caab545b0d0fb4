package daemon

import (
	"context"
	"runtime"
	"runtime/debug"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
)

func TestWorthReturning(t *testing.T) {
	const mb = 1 << 20
	for name, tt := range map[string]struct {
		now  heap
		want bool
	}{
		"much garbage":   {heap{7 * mb, 60 * mb, 81 * mb}, true},
		"little garbage": {heap{7 * mb, 60 * mb, 80 * mb}, false},
		"busy":           {heap{12 * mb, 60 * mb, 120 * mb}, false},
		"a small heap":   {heap{0, 1 * mb, 3 * mb}, false},
	} {
		assert.Equal(t, tt.want, tt.now.worthReturning(heap{}), name)
	}
}

func TestReturnMemory(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	const garbage = 64 << 20
	runtime.KeepAlive(make([]byte, garbage))
	before := readHeap()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), calmAfter*3/2)
		defer cancel()
		ReturnMemory(ctx)
	})
	assert.Less(t, readHeap().resident, before.resident-garbage/2)
}
