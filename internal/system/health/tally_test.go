package health

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// TestTally feeds runs to a check with rise 3 and fall 2: + succeeds, - fails. Below each
// run is whether the check is fit after it.
func TestTally(t *testing.T) {
	for _, tc := range []struct{ runs, fit string }{
		{"+++", "..f"},
		{"++-+++", ".....f"},
		{"---+++", ".....f"},
		{"+++-+-+-", "..ffffff"},
		{"+++--", "..ff."},
		{"+++--+++", "..ff...f"},
		{"+++--+-+++", "..ff.....f"},
	} {
		tally := &tally{rise: 3, fall: 2}
		for i, run := range tc.runs {
			tally.add(run == '+')
			require.Equal(t, tc.fit[i] == 'f', tally.fit, "%s after run %d", tc.runs, i+1)
			require.Equal(t, i >= 2, tally.known())
		}
	}
}
