package cli

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/consul-vip/consul-vip/internal/lib/printable"
)

const (
	columnGap = 2
	// A note that must wrap gets roomyNote columns if optional ones can make way. With less than narrowNote it goes
	// below its row.
	roomyNote  = 32
	narrowNote = 24
	// The column timeColumn is clipped only when no other is wider than shortestCell.
	timeColumn   = "TIME"
	shortestCell = 6
	// listedAddresses is how many addresses a cell names.
	listedAddresses = 3
)

// table aligns rows below a head. The last cell of a row is a note, which may be empty.
type table struct {
	head   []string
	widths []int // of all columns but the note; 0 for one that is left out
	screen int   // columns of the terminal; 0 for no limit
}

// newTable lays out rows. The cells of head are separated by tabs. To fit a screen it leaves out the optional
// columns, in their order, and then clips the widest. It spares a time as long as it can, which is of no use without its end.
func newTable(head string, rows [][]string, screen int, optional ...string) *table {
	t := &table{head: strings.Split(head, "\t"), screen: screen}
	t.widths = make([]int, len(t.head)-1)
	note := 0
	for _, row := range append([][]string{t.head}, rows...) {
		for i := range t.widths {
			t.widths[i] = max(t.widths[i], utf8.RuneCountInString(printable.Line(row[i])))
		}
		note = max(note, utf8.RuneCountInString(row[len(t.widths)]))
	}
	if screen == 0 {
		return t
	}
	for _, name := range optional {
		if i := slices.Index(t.head, name); i >= 0 && t.offset(len(t.widths))+min(note, roomyNote) > screen {
			t.widths[i] = 0
		}
	}
	for t.offset(len(t.widths))-columnGap > screen && slices.Max(t.widths) > 1 {
		t.widths[t.toClip()]--
	}
	return t
}

// toClip returns the column that loses a character next.
func (t *table) toClip() int {
	others := slices.Clone(t.widths)
	if i := slices.Index(t.head, timeColumn); i >= 0 {
		others[i] = 0
	}
	if slices.Max(others) > shortestCell {
		return slices.Index(others, slices.Max(others))
	}
	return slices.Index(t.widths, slices.Max(t.widths))
}

// offset returns where a column begins.
func (t *table) offset(column int) (offset int) {
	for _, w := range t.widths[:column] {
		if w > 0 {
			offset += w + columnGap
		}
	}
	return offset
}

// line formats a row. On a screen, its note may need further lines.
func (t *table) line(row []string) string {
	var b strings.Builder
	for i, w := range t.widths {
		cell := []rune(cmp.Or(printable.Line(row[i]), "-"))
		switch {
		case w == 0:
			continue
		case len(cell) > w && t.screen > 0:
			cell = append(cell[:w-1], '…')
		}
		fmt.Fprintf(&b, "%-*s%*s", w, string(cell), columnGap, "")
	}
	note := printable.Line(row[len(t.widths)])
	indent := t.offset(len(t.widths))
	switch room := t.screen - indent; {
	case t.screen == 0 || note == "" || utf8.RuneCountInString(note) <= room:
	case room < narrowNote:
		return strings.TrimRight(b.String(), " ") + "\n  " + wrap(note, t.screen, columnGap) + "\n"
	default:
		note = wrap(note, t.screen, indent)
	}
	return strings.TrimRight(b.String()+note, " ") + "\n"
}

// text formats the head and rows.
func (t *table) text(rows [][]string) string {
	var b strings.Builder
	b.WriteString(t.line(t.head))
	for _, row := range rows {
		b.WriteString(t.line(row))
	}
	return b.String()
}

// tableText formats a table without a limit of width.
func tableText(head string, rows [][]string) string { return newTable(head, rows, 0).text(rows) }

// wrap breaks a line that begins at the column indent, so that it fits a screen. A width of 0 is no limit.
func wrap(text string, width, indent int) string {
	var lines []string
	rest := []rune(text)
	room := max(width-indent, 1)
	for width > 0 && len(rest) > room {
		end := room
		for end > 0 && rest[end] != ' ' {
			end--
		}
		if end == 0 { // one long word
			lines, rest = append(lines, string(rest[:room])), rest[room:]
		} else {
			lines, rest = append(lines, string(rest[:end])), rest[end+1:]
		}
	}
	return strings.Join(append(lines, string(rest)), "\n"+strings.Repeat(" ", indent))
}

// sheet collects the output of a command, for a screen of this width, or with 0 for a pipe.
type sheet struct {
	bytes.Buffer
	width int
}

func newSheet(screen io.Writer) *sheet {
	width, _ := terminalSize(screen)
	return &sheet{width: width}
}

// say writes one sentence, in which others' text cannot begin a line.
func (s *sheet) say(format string, args ...any) {
	text := printable.Line(fmt.Sprintf(format, args...))
	indent := len(text) - len(strings.TrimLeft(text, " "))
	s.WriteString(text[:indent] + wrap(text[indent:], s.width, indent+columnGap) + "\n")
}

// table writes a table, after an empty line unless it comes first. Without rows it writes nothing.
func (s *sheet) table(head string, rows [][]string, optional ...string) {
	if len(rows) == 0 {
		return
	}
	if s.Len() > 0 {
		s.WriteString("\n")
	}
	s.WriteString(newTable(head, rows, s.width, optional...).text(rows))
}

// addressesText lists addresses as one word. Of many it names the first and counts the others: 10.77.0.100(+204).
func addressesText(addresses []string) string {
	if len(addresses) > listedAddresses {
		return fmt.Sprintf("%s(+%d)", addresses[0], len(addresses)-1)
	}
	return strings.Join(addresses, ",")
}

// mergeNodes joins the rows that differ only in the column of the node.
func mergeNodes(rows [][]string, column int) (merged [][]string) {
	nodes := map[string][]string{}
	first := map[string][]string{}
	for _, row := range rows {
		rest := fmt.Sprintf("%q %q", row[:column], row[column+1:])
		if first[rest] == nil {
			first[rest] = row
			merged = append(merged, row)
		}
		nodes[rest] = append(nodes[rest], row[column])
		first[rest][column] = printable.List(nodes[rest], printable.Few)
	}
	return merged
}
