package main

import (
	"bytes"
	_ "embed"
	"slices"
	"strings"
	"text/template"
	"time"
	"unicode/utf8"
)

const (
	// columns and rows are the size of the terminal. The template has it in pixels.
	columns, rows = 104, 28
	rowHeight     = 18

	// longestPause is what is left of a time in which nothing is printed.
	longestPause = 2 * time.Second
	// readingPause is added before each part but the first, for reading the one before it.
	readingPause = 3 * time.Second
)

// recording is what the demonstration prints, and when. Only the pauses differ from the run.
type recording struct {
	last  time.Time // when something was printed last
	end   time.Duration
	lines []line
}

// line is one line of the terminal.
type line struct {
	Text string
	Kind string // title, does or sees, as in narrator
	At   time.Duration
}

// newRecording begins with the command that starts the demonstration.
func newRecording() *recording {
	return &recording{last: time.Now(), end: time.Second, lines: []line{{Text: "$ make demo", Kind: "title"}}}
}

// Write records whole lines.
func (r *recording) Write(text []byte) (int, error) {
	r.end += min(time.Since(r.last), longestPause)
	r.last = time.Now()
	for text := range strings.Lines(string(text)) {
		r.add(strings.TrimSuffix(text, "\n"))
	}
	return len(text), nil
}

// add records a line, or several if the terminal is too narrow for it.
func (r *recording) add(text string) {
	if text == "" && len(r.lines) > 1 {
		r.end += readingPause
	}
	kind := "title"
	switch {
	case strings.Contains(text, "→"):
		kind = "sees"
	case strings.HasPrefix(text, " "):
		kind = "does"
	}
	for _, part := range wrap(text) {
		r.lines = append(r.lines, line{part, kind, r.end})
	}
}

// wrap breaks a line between words, and indents the rest like a result of the narrator.
func wrap(text string) (parts []string) {
	for utf8.RuneCountInString(text) > columns {
		space := strings.LastIndexByte(string([]rune(text)[:columns]), ' ')
		parts = append(parts, text[:space])
		text = strings.Repeat(" ", 13) + text[space+1:]
	}
	return append(parts, text)
}

//go:embed recording.svg.tmpl
var recordingSVG string

// fromFullScreen returns the lines with the times at which the picture shows them. It begins with the terminal full,
// because a visitor who glances at the page, or a preview of it, sees only the first frame.
func (r *recording) fromFullScreen() []line {
	lines := slices.Clone(r.lines)
	full := lines[min(rows, len(lines))-1].At
	for row := range lines {
		if row < rows {
			lines[row].At = 0
		} else {
			lines[row].At += readingPause - full
		}
	}
	return lines
}

// draw returns the recording as an animated SVG. A viewer that does not animate shows the end.
func (r *recording) draw() ([]byte, error) {
	lines := r.fromFullScreen()
	last := len(lines) - 1
	end := max(lines[last].At, readingPause).Seconds() // not 0, even if nothing scrolls
	svg, err := template.New("recording").Funcs(template.FuncMap{
		"y": func(row int) int { return rowHeight * row },
		// above is how much is out of sight when this row is the last one.
		"above":   func(row int) int { return rowHeight * max(0, row+1-rows) },
		"percent": func(at time.Duration) float64 { return 100 * at.Seconds() / end },
	}).Parse(recordingSVG)
	if err != nil {
		return nil, err
	}
	var picture bytes.Buffer
	err = svg.Execute(&picture, map[string]any{"Lines": lines, "Last": last, "End": end})
	return picture.Bytes(), err
}
