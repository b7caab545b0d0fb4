package keepalived

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/zclconf/go-cty/cty"

	"github.com/consul-vip/consul-vip/internal/lib/printable"
)

// writer writes HCL in its canonical format, up to maxOutput. [hclwrite.Format] would need a
// hundred times the memory of the text.
type writer struct {
	text     []byte
	depth    int
	warnings []note // those written so far
}

func (w *writer) full() bool { return len(w.text) > maxOutput }

func (w *writer) line(text string) {
	if text != "" {
		text = strings.Repeat("  ", w.depth) + text
	}
	if !w.full() {
		w.text = append(append(w.text, text...), '\n')
	}
}

// open begins a block.
func (w *writer) open(kind string, labels ...string) {
	for _, label := range labels {
		kind += " " + quote(label)
	}
	w.line(kind + " {")
	w.depth++
}

// close ends a block.
func (w *writer) close() {
	w.depth--
	w.line("}")
}

// attribute is a key with its value in HCL.
type attribute struct {
	key, value string
	set        bool // false omits it
}

// attributes writes the attributes that are set, and aligns their values.
func (w *writer) attributes(all ...attribute) {
	all = slices.DeleteFunc(all, func(a attribute) bool { return !a.set })
	longest := 0
	for _, a := range all {
		longest = max(longest, len(a.key))
	}
	for _, a := range all {
		w.line(fmt.Sprintf("%-*s = %s", longest, a.key, a.value))
	}
}

// comment writes a title and its notes, in the order of their lines.
func (w *writer) comment(c comment) {
	w.wrap("# ", "# ", c.title)
	slices.SortStableFunc(c.notes, byLine)
	for _, n := range c.notes {
		switch {
		case w.full():
			return
		case n.warning:
			w.warnings = append(w.warnings, n)
			w.item(fmt.Sprintf("Warning: %s, %s", n.at, n.text))
		default:
			w.item(fmt.Sprintf("%s, %s", n.at, n.text))
		}
	}
}

func byLine(a, b note) int { return cmp.Compare(a.at.order, b.at.order) }

// item writes an item of a list in a comment.
func (w *writer) item(text string) { w.wrap("# - ", "#   ", text) }

// width is the length of a comment's lines, in characters.
const width = 95

// wrap writes a text in lines, the first of which begins with first and all others with next.
func (w *writer) wrap(first, next, text string) {
	line := first
	empty := true
	for word := range strings.FieldsSeq(printable.Line(text)) {
		if !empty && utf8.RuneCountInString(line)+1+utf8.RuneCountInString(word) > width {
			w.line(line)
			line = next
			empty = true
		}
		if !empty {
			line += " "
		}
		line += word
		empty = false
	}
	w.line(strings.TrimRight(line, " "))
}

func quote(text string) string {
	var quoted []byte
	for _, token := range hclwrite.TokensForValue(cty.StringVal(text)) {
		quoted = append(quoted, token.Bytes...)
	}
	return string(quoted)
}

// list returns a list of strings.
func list[S ~string](texts []S) string {
	var values []string
	for _, text := range texts {
		values = append(values, quote(string(text)))
	}
	return "[" + strings.Join(values, ", ") + "]"
}

// duration returns a duration as people write it: "1m", not "1m0s".
func duration(d time.Duration) string {
	text := d.String()
	if strings.HasSuffix(text, "m0s") {
		text = strings.TrimSuffix(text, "0s")
	}
	if strings.HasSuffix(text, "h0m") {
		text = strings.TrimSuffix(text, "0m")
	}
	return quote(text)
}
