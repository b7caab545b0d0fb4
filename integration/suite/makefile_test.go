package main

import (
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestHelp(t *testing.T) {
	t.Chdir("../..")
	targets := func(pattern string, text []byte) (names []string) {
		for _, match := range regexp.MustCompile(pattern).FindAllSubmatch(text, -1) {
			names = append(names, string(match[1]))
		}
		return names
	}
	const listed, described = `(?m)^  make (\S+)`, `(?m)^([a-z-]+):.*## `

	short, err := makeCommand(t.Context(), "help").Output()
	require.NoError(t, err)
	require.Len(t, targets(listed, short), 5)
	require.Contains(t, string(short), "make help-all")

	long, err := makeCommand(t.Context(), "help-all").Output()
	require.NoError(t, err)
	makefile, err := os.ReadFile("Makefile")
	require.NoError(t, err)
	require.ElementsMatch(t, targets(described, makefile), targets(listed, long))
}
