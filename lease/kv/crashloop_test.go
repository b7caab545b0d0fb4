package kv

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestLoop(t *testing.T) {
	four := []int64{100_000, 102_000, 104_000, 106_000}
	for name, tt := range map[string]struct {
		before  []int64
		now     time.Duration
		planned bool
		want    bool
	}{
		"the fourth crash":     {four[1:], 108 * time.Second, false, false},
		"the fifth":            {four, 108 * time.Second, false, true},
		"the first is too old": {four, 161 * time.Second, false, false},
		"a planned restart":    {four, 108 * time.Second, true, false},
		"after a boot":         {four, 20 * time.Second, false, false},
	} {
		assert.Equal(t, tt.want, CheckCrashLoop(AddAdoption(tt.before, tt.now, tt.planned)) != nil, name)
	}
}
