package main

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// prose returns the paragraphs of a page without what depends on the run.
func prose(page string) (paragraphs []string) {
	figures := regexp.MustCompile(`\d[\d.]*( / [\d.]+)?`)
	for p := range strings.SplitSeq(page, "\n\n") {
		if !strings.HasPrefix(p, "|") {
			paragraphs = append(paragraphs, figures.ReplaceAllString(p, "N"))
		}
	}
	return paragraphs
}

func TestPageHasTheTextOfTheReport(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/benchmarks.md")
	require.NoError(t, err)
	require.Equal(t, prose(report(machine{}, everything, allFindings())), prose(string(page)), "make bench would change the text")
}

func TestMethodHasTheSettings(t *testing.T) {
	page, err := os.ReadFile("../../docs/internals/benchmark-method.md")
	require.NoError(t, err)
	text := strings.Join(strings.Fields(string(page)), " ")
	for _, want := range []string{
		fmt.Sprintf("up to %g s after it", longWatch.Seconds()),
		fmt.Sprintf("a page every %d ms", visitInterval.Milliseconds()),
		fmt.Sprintf("no page within %d ms", visitTimeout.Milliseconds()),
		fmt.Sprintf("for %g s, from %g s after", scaleIdle.Seconds(), restTime.Seconds()),
		fmt.Sprintf("sends %d packets", packetBurst),
		fmt.Sprintf("%d times in a run", packetRounds),
		fmt.Sprintf("all hosts for %g s", fleetIdle.Seconds()),
		fmt.Sprintf("stop comes %g s after", calmTime.Seconds()),
		fmt.Sprintf("clients query %d of", scaleSample),
		fmt.Sprintf("for %g s at rest", poolIdle.Seconds()),
	} {
		assert.True(t, strings.Contains(text, want), "the page does not say %q", want)
	}
}
