package scene

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestOnlyAStallExcuses(t *testing.T) {
	const limit = 150 * time.Millisecond
	assert.False(t, excuses(0, limit))
	assert.False(t, excuses(limit/10, limit))
	assert.False(t, excuses(0, 0), "no time at all")
	assert.True(t, excuses(limit/2, limit))
}
