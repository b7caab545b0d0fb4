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
	for name, test := range map[string]struct {
		needed []int
		each   int // it fails each time that it is tried so often
	}{
		"without a fault": {nil, 1},
		"one":             {[]int{17}, 1},
		"two":             {[]int{3, 38}, 1},
		"three, rarely":   {[]int{1, 20, 21}, 3},
	} {
		t.Run(name, func(t *testing.T) {
			tries := 0
			few := shrink(all, time.Now().Add(time.Minute), func(faults []int) bool {
				tries++
				return tries%test.each == 0 && !slices.ContainsFunc(test.needed, func(n int) bool { return !slices.Contains(faults, n) })
			})
			assert.Equal(t, test.needed, few)
			assert.Less(t, tries, 500)
		})
	}
	assert.Equal(t, all, shrink(all, time.Now(), func([]int) bool { return true }), "the time is over")
}
