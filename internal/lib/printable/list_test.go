package printable

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestList(t *testing.T) {
	for want, items := range map[string][]int{
		"":                nil,
		"1":               {1},
		"1, 2":            {1, 2},
		"1, 2 and 1 more": {1, 2, 3},
		"1, 2 and 3 more": {1, 2, 3, 4, 5},
	} {
		assert.Equal(t, want, List(items, 2))
	}
}
