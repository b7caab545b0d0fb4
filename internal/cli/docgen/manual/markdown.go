package manual

import (
	"path"
	"regexp"
	"strings"
)

// markdown reads a page of docs. It knows what these pages use: headings, paragraphs, lists
// with dashes, tables and code between fences.
func markdown(source string) (blocks []block) {
	lines := strings.Split(source, "\n")
	for len(lines) > 0 {
		if lines[0] == "" {
			lines = lines[1:]
			continue
		}
		n := 1
		if lines[0] == fence {
			for lines[n] != fence {
				n++
			}
			blocks = append(blocks, code(strings.Join(lines[1:n], "\n")))
			lines = lines[n+1:]
			continue
		}
		for n < len(lines) && lines[n] != "" {
			n++
		}
		blocks = append(blocks, chunk(lines[:n]))
		lines = lines[n:]
	}
	return blocks
}

const fence = "```"

// chunk is the block of lines without an empty one.
func chunk(lines []string) block {
	switch all := strings.Join(lines, "\n"); {
	case strings.HasPrefix(all, "#"):
		return heading(inline(strings.TrimLeft(all, "# ")))
	case strings.HasPrefix(all, "|"):
		return table(lines)
	case strings.HasPrefix(all, "- "):
		var list bullets
		for item := range strings.SplitSeq(all[2:], "\n- ") {
			list = append(list, inline(item))
		}
		return list
	default:
		return paragraph(inline(all))
	}
}

// table makes each row a definition of its first cell. The last cell is the meaning. Those
// between follow with the heads of their columns.
func table(rows []string) (list definitions) {
	heads := cells(rows[0])
	for _, line := range rows[2:] {
		row := cells(line)
		last := len(row) - 1
		d := definition{term: inline(row[0]), meaning: lines{sentence(inline(row[last]))}}
		var details text
		for i, cell := range row[1:last] {
			if cell == "" {
				continue
			}
			if details != nil {
				details = append(details, span{roman, " "})
			}
			details = append(details, sentence(append(text{{roman, heads[i+1] + ": "}}, inline(cell)...))...)
		}
		if details != nil {
			d.meaning = append(d.meaning, details)
		}
		list = append(list, d)
	}
	return list
}

// cells splits a row of a table.
func cells(line string) (cells []string) {
	line = strings.ReplaceAll(strings.Trim(line, "|"), `\|`, "\x00")
	for cell := range strings.SplitSeq(line, "|") {
		cells = append(cells, strings.TrimSpace(strings.ReplaceAll(cell, "\x00", "|")))
	}
	return cells
}

// markup matches code, strong text and links.
var markup = regexp.MustCompile("`([^`]+)`" + `|\*\*(.+?)\*\*|\[([^]]+)\]\(([^)]+)\)`)

// inline reads the fonts and links of a text.
func inline(source string) (t text) {
	source = strings.Join(strings.Fields(source), " ")
	for source != "" {
		m := markup.FindStringSubmatchIndex(source)
		if m == nil {
			return append(t, span{roman, source})
		}
		if m[0] > 0 {
			t = append(t, span{roman, source[:m[0]]})
		}
		group := func(i int) string { return source[m[2*i]:m[2*i+1]] }
		switch {
		case m[2] >= 0:
			t = append(t, span{bold, group(1)})
		case m[4] >= 0:
			t = append(t, span{bold, inline(group(2)).String()})
		default:
			t = append(t, link(group(3), group(4))...)
		}
		source = source[m[1]:]
	}
	return t
}

// link is the text of a link. A text that is the name of a file becomes the name that the
// reader can find: that of a manual page, or the path in the repository. A link to another site
// also shows its URL.
func link(label, target string) text {
	if strings.Contains(target, "://") {
		return append(inline(label), span{roman, " ("}, span{italic, target}, span{roman, ")"})
	}
	target, _, _ = strings.Cut(target, "#")
	if path.Base(label) != path.Base(target) {
		return inline(label)
	}
	if page, ok := pages[target]; ok {
		return page.reference()
	}
	return text{{italic, path.Join("docs/reference", target)}}
}
