package simulation

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestShrink(t *testing.T) {
	all := make([]int, 40)
	for i := range all {
		all[i] = i + 1
	}
	for name, needed := range map[string][]int{"without a fault": nil, "one": {17}, "two": {3, 38}, "three": {1, 20, 21}} {
		t.Run(name, func(t *testing.T) {
			tries := 0
			few := shrink(all, time.Now().Add(time.Minute), func(faults []int) bool {
				tries++
				return !slices.ContainsFunc(needed, func(n int) bool { return !slices.Contains(faults, n) })
			})
			assert.Equal(t, needed, few)
			assert.Less(t, tries, 100)
		})
	}
	assert.Equal(t, all, shrink(all, time.Now(), func([]int) bool { return true }), "the time is over")
}
