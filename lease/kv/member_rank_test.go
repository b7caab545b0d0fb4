package kv

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The numbers are those of docs/internals/formats.md, from the best rank to the worst.
func TestRank(t *testing.T) {
	var ranks []Rank
	for _, test := range []struct {
		rank Rank
		json string
		tier int
	}{
		{Rank{}, "0", 0},
		{Rank{Priority: MaxPriority}, "1000", 0},
		{Rank{Last: true}, "1001", 0},
		{Rank{Priority: MaxPriority, Last: true}, "2001", 0},
		{Rank{Faulty: true}, "2002", 1},
		{Rank{Priority: MaxPriority, Last: true, Faulty: true}, "4003", 1},
		{Rank{Remote: true}, "4004", 2},
		{Rank{Priority: 100, Last: true, Remote: true}, "5105", 2},
		{Rank{Faulty: true, Remote: true}, "6006", 3},
		{Rank{Priority: MaxPriority, Last: true, Faulty: true, Remote: true}, "8007", 3},
	} {
		written, err := json.Marshal(test.rank)
		require.NoError(t, err)
		assert.Equal(t, test.json, string(written))
		var read Rank
		require.NoError(t, json.Unmarshal(written, &read))
		assert.Equal(t, test.rank, read)
		assert.Equal(t, test.tier, read.Tier(), test.json)
		ranks = append(ranks, read)
	}
	assert.True(t, slices.IsSortedFunc(ranks, Rank.Compare))
}

func TestRankIsAWholeNumber(t *testing.T) {
	for _, text := range []string{`"100"`, "1.5", "{}", "true"} {
		assert.Error(t, json.Unmarshal([]byte(text), new(Rank)), text)
	}
}
