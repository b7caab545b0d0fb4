package manual

import (
	"regexp"
	"strings"

	"github.com/consul-vip/consul-vip/internal/cli/docgen/usage"
)

// exitCodes begins the last paragraph of a help text.
const exitCodes = "Exit codes: "

// description reads the text of a command, except for the exit codes.
func description(c usage.Command) (blocks []block) {
	for source := range strings.SplitSeq(c.Text, "\n\n") {
		if !strings.HasPrefix(strings.TrimSpace(source), exitCodes) {
			blocks = append(blocks, described(source))
		}
	}
	return blocks
}

// described is a block of a help text. Those that are indented further are lists, tables of two
// columns, or commands to type.
func described(source string) block {
	inner, indented := strings.CutPrefix(strings.ReplaceAll(source, "\n    ", "\n"), "    ")
	switch {
	case !indented:
		return paragraph(plain(source))
	case strings.HasPrefix(inner, "- "):
		var list bullets
		for item := range strings.SplitSeq(inner[2:], "\n- ") {
			list = append(list, plain(item))
		}
		return list
	case columns.MatchString(inner):
		var list definitions
		for line := range strings.SplitSeq(inner, "\n") {
			m := columns.FindStringSubmatch(line)
			list = append(list, definition{plain(m[1]), lines{sentence(plain(m[2]))}})
		}
		return list
	}
	return code(inner)
}

// columns matches a line of a table.
var columns = regexp.MustCompile(`(?m)^(\S+(?: \S+)*) {2,}(\S.*)$`)

// literal matches the flags and the placeholders in a help text.
var literal = regexp.MustCompile(`(^|[\s("[])(--?[a-z][a-z-]*(?:=[a-z0-9]+)?)|\b(ADDRESS|NODE|FILE|DIR|PREFIX|COMMAND|ARGUMENT|LENGTH)\b`)

// plain reads a part of a help text, in which fonts follow from the words.
func plain(source string) (t text) {
	source = strings.Join(strings.Fields(source), " ")
	for source != "" {
		m := literal.FindStringSubmatchIndex(source)
		if m == nil {
			return append(t, span{roman, source})
		}
		begin, end, font := m[4], m[5], bold
		if begin < 0 {
			begin, end, font = m[6], m[7], italic
		}
		if begin > 0 {
			t = append(t, span{roman, source[:begin]})
		}
		t = append(t, span{font, source[begin:end]})
		source = source[end:]
	}
	return t
}

// exitStatus reads the exit codes of a command: "0 done, 1 failure, or none, 2 usage." and
// sentences that explain them.
func exitStatus(c usage.Command) []block {
	_, all, ok := strings.Cut(strings.Join(strings.Fields(c.Text), " "), exitCodes)
	if !ok {
		return nil
	}
	list, rest, _ := strings.Cut(all, ". ")
	list = strings.TrimSuffix(list, ".")
	var codes definitions
	begins := exitCode.FindAllStringSubmatchIndex(list, -1)
	for i, m := range begins {
		end := len(list)
		if i+1 < len(begins) {
			end = begins[i+1][0]
		}
		codes = append(codes, definition{text{{bold, list[m[2]:m[3]]}}, lines{sentence(plain(list[m[1]:end]))}})
	}
	if rest == "" {
		return []block{codes}
	}
	return []block{codes, paragraph(plain(rest))}
}

// exitCode matches the beginning of an exit code with its meaning.
var exitCode = regexp.MustCompile(`(?:^|, )(\d) `)
