package main

import (
	"encoding/xml"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// TestRecording records two parts with a long pause in the first, and a line that is too long.
func TestRecording(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRecording()
		n := narrator{out: r, began: time.Now()}
		n.title("One")
		time.Sleep(100 * time.Millisecond)
		n.does("a < b")
		time.Sleep(time.Hour)
		n.sees("%s", strings.Repeat("word ", 20)+"end")
		n.title("Two")

		one := time.Second
		late := one + 100*time.Millisecond + longestPause
		two := late + readingPause
		require.Equal(t, []line{
			{"$ make demo", "title", 0},
			{"", "title", one},
			{"One", "title", one},
			{"   0.10 s  a < b", "does", one + 100*time.Millisecond},
			{"           → " + strings.Repeat("word ", 17) + "word", "sees", late},
			{strings.Repeat(" ", 13) + "word word end", "sees", late},
			{"", "title", two},
			{"Two", "title", two},
		}, r.lines)

		svg, err := r.draw()
		require.NoError(t, err)
		require.Contains(t, string(svg), "a &lt; b</text>")
		require.NoError(t, xml.Unmarshal(svg, new(struct{})))
	})
}

// delays returns how long the picture hides each line that has a text.
func delays(t *testing.T, svg []byte) (byRow map[int]time.Duration) {
	t.Helper()
	var picture struct {
		Lines []struct {
			Y     int    `xml:"y,attr"`
			Style string `xml:"style,attr"`
		} `xml:"svg>g>text"`
	}
	require.NoError(t, xml.Unmarshal(svg, &picture))
	byRow = map[int]time.Duration{}
	for _, l := range picture.Lines {
		delay, err := time.ParseDuration(strings.TrimPrefix(l.Style, "animation-duration: "))
		require.NoError(t, err)
		byRow[l.Y/rowHeight] = delay
	}
	return byRow
}

// TestPictureBeginsWithAFullScreen records a line a second, and two more lines than the terminal has.
func TestPictureBeginsWithAFullScreen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRecording()
		n := narrator{out: r, began: time.Now()}
		for range rows + 1 {
			time.Sleep(time.Second)
			n.does("something")
		}
		svg, err := r.draw()
		require.NoError(t, err)

		want := map[int]time.Duration{rows: readingPause + time.Second, rows + 1: readingPause + 2*time.Second}
		for row := range rows {
			want[row] = 0
		}
		require.Equal(t, want, delays(t, svg))
		require.Contains(t, string(svg), "scroll 5.00s")
		require.Contains(t, string(svg), "80.00% { transform: translateY(-18px) }", "it scrolls when the next line appears")
	})
}

func TestPictureOfTheManualBeginsWithAFullScreen(t *testing.T) {
	svg, err := os.ReadFile("../../docs/demo.svg")
	require.NoError(t, err)
	byRow := delays(t, svg)
	require.Greater(t, len(byRow), rows)
	for row, delay := range byRow {
		require.Equal(t, row < rows, delay == 0, "row %d appears after %s", row, delay)
	}
}
