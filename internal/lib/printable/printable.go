// Package printable makes text that others have written safe to show: on a terminal, in a
// log, on a page, in the environment of a program.
//
// A character that is not printable becomes a space. That is every control character, of which
// some command a terminal (ECMA-48), every character that changes the direction of the text
// around it, and every byte that is not UTF-8.
package printable

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// Line makes s one line of printable text.
func Line(s string) string {
	if plain(s) {
		return s
	}
	return strings.Map(printable, s)
}

// plain reports whether text is printable ASCII, as nearly all is.
func plain[T string | []byte](text T) bool {
	for i := range len(text) {
		if text[i] < ' ' || text[i] > '~' {
			return false
		}
	}
	return true
}

// Text makes s printable, except for the ends of its lines and tabs.
func Text(s string) string {
	return strings.Map(func(r rune) rune {
		if r == '\n' || r == '\t' {
			return r
		}
		return printable(r)
	}, s)
}

func printable(r rune) rune {
	if unicode.IsPrint(r) && r != utf8.RuneError {
		return r
	}
	return ' '
}

// escape matches an escaped character in a string of JSON (RFC 8259, section 7): a surrogate
// pair, another code, or a letter.
var escape = regexp.MustCompile(`\\u[dD][89abAB][[:xdigit:]]{2}\\u[dD][c-fC-F][[:xdigit:]]{2}|\\u[[:xdigit:]]{4}|\\.`)

// JSON makes every string in a text of JSON one line of printable text. A text that is not JSON
// may become JSON by that. The result may be text itself.
func JSON(text []byte) []byte {
	if plain(text) && !bytes.ContainsRune(text, '\\') {
		return text
	}
	return escape.ReplaceAllFunc([]byte(Line(string(text))), func(escaped []byte) []byte {
		var s string
		if json.Unmarshal(fmt.Appendf(nil, `"%s"`, escaped), &s) == nil && Line(s) != s {
			return []byte(" ")
		}
		return escaped
	})
}

// Writer returns a writer that writes to w what it gets as [Text]. Each Write must have whole
// characters.
func Writer(w io.Writer) io.Writer { return writer{w} }

type writer struct{ io.Writer }

// Write implements [io.Writer].
func (w writer) Write(p []byte) (int, error) {
	if _, err := io.WriteString(w.Writer, Text(string(p))); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Error returns the text of err, or an empty string for nil.
func Error(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// Duration formats d for the log, to ten microseconds.
func Duration(d time.Duration) string { return d.Round(10 * time.Microsecond).String() }
