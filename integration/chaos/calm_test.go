package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCalmCountsFromTheLastChange(t *testing.T) {
	var c calm
	c.stir(noon)
	c.stir(at(5 * time.Second))
	require.Error(t, c.check(at(calmTime+time.Second)))
	require.NoError(t, c.check(at(calmTime+6*time.Second)))
}
