package printable

import (
	"bytes"
	"encoding/json"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPrintable(t *testing.T) {
	for name, test := range map[string]struct{ text, line, lines string }{
		"printable":         {"h1 löst ☃ 🌍", "h1 löst ☃ 🌍", "h1 löst ☃ 🌍"},
		"escape sequence":   {"\x1b[2Jh1", " [2Jh1", " [2Jh1"},
		"C1":                {"\u009b2Jh1", " 2Jh1", " 2Jh1"},
		"bidi override":     {"\u202e1h", " 1h", " 1h"},
		"lines":             {"h1\r\n\th2\u2028", "h1   h2 ", "h1 \n\th2 "},
		"not UTF-8":         {"h1\x9b\xff", "h1  ", "h1  "},
		"a zero byte":       {"h1\x00", "h1 ", "h1 "},
		"zero width, space": {"h\u200b1\u00a0", "h 1 ", "h 1 "},
	} {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, test.line, Line(test.text))
			require.Equal(t, test.lines, Text(test.text))
			var out bytes.Buffer
			n, err := Writer(&out).Write([]byte(test.text))
			require.NoError(t, err)
			require.Equal(t, len(test.text), n)
			require.Equal(t, test.lines, out.String())
		})
	}
}

func TestJSON(t *testing.T) {
	for text, want := range map[string]string{
		`{"a":"b"}`: `{"a":"b"}`,
		`["\u001b[2J","\n\t\r\b\f","\\n\"\/","\u00e4\u202E"]`: `[" [2J","     ","\\n\"\/","\u00e4 "]`,
		`["\ud83c\udf0d","\ud83c","\udb40\udc01","\\u001b"]`:  `["\ud83c\udf0d"," "," ","\\u001b"]`,
		"[\n\"\u009b\"\n]": `[ " " ]`,
		`"\`:               `"\`,
	} {
		require.Equal(t, want, string(JSON([]byte(text))))
	}
}

// FuzzJSON checks that JSON stays JSON, without anything that is not printable, and that it
// stays the same if there was nothing of that kind.
func FuzzJSON(f *testing.F) {
	for _, seed := range []string{`{"a\n":["\ud83c\udf0d\u001b\\u001b",1e9,null]}`, "\"\u202e\\\"\"", "\"\xff\"", `"\ud83c\ud83c\udf0d"`, `["ä"]`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		var before, after any
		if json.Unmarshal(text, &before) != nil {
			return
		}
		require.NoError(t, json.Unmarshal(JSON(text), &after))
		require.True(t, isPrintable(after), "%q", after)
		if isPrintable(before) {
			require.Equal(t, before, after)
		}
	})
}

// isPrintable reports whether all strings in a value from JSON are.
func isPrintable(value any) bool {
	switch v := value.(type) {
	case string:
		return Line(v) == v
	case []any:
		return !slices.ContainsFunc(v, func(inner any) bool { return !isPrintable(inner) })
	case map[string]any:
		for name, inner := range v {
			if Line(name) != name || !isPrintable(inner) {
				return false
			}
		}
	}
	return true
}
