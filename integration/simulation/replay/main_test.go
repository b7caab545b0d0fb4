package main

import (
	"log"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestAnotherGoGetsAnEmptyOverlay(t *testing.T) {
	for want, e := range map[string]edit{
		"no such file": {"runtime/moved.go", "package", "$0"},
		"0 times":      {"runtime/proc.go", "renamed(", "$0"},
		`has "func "`:  {"runtime/proc.go", "func ", "$0"},
		"go build":     {"runtime/proc.go", "func park_m(", "$0 }"},
	} {
		var warning strings.Builder
		o := overlay(t.TempDir())
		require.NoError(t, prepare(o, []edit{e}, log.New(&warning, "", 0)))
		assert.Contains(t, warning.String(), want)
		assert.Equal(t, 1, strings.Count(warning.String(), "\n"), "lines of the warning")
		index, err := os.ReadFile(o.index())
		require.NoError(t, err)
		assert.JSONEq(t, `{"Replace": {}}`, string(index))
	}
}
