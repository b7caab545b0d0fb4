package keepalived

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// file is a file that is being read.
type file struct {
	name   string // for messages; "" for the main file
	dir    string // absolute
	parent *file  // the file that includes it, or nil
}

// expander preprocesses a configuration as keepalived does before it searches for keywords
// (keepalived.conf(5), "ADVANCED CONFIGURATION").
type expander struct {
	source Source
	notes  *comment
	emit   func(position, string) error // receives each resulting line

	definitions map[string]*strings.Builder
	continued   *strings.Builder // the definition that the next line continues, or nil
	conditions  conditions
	lines       int

	size, expansion, names budget
}

func newExpander(s Source, notes *comment, emit func(position, string) error) *expander {
	return &expander{
		source: s, conditions: conditions{id: s.ID, named: map[string]bool{}}, notes: notes, emit: emit, definitions: map[string]*strings.Builder{},
		size:      budget{limit: MaxSize, format: "the file and its includes exceed the limit of %d bytes"},
		expansion: budget{limit: maxExpansion, format: "the definitions expand beyond the limit of %d bytes"},
		names:     budget{limit: maxNames, format: "the includes exceed the limit of %d file names"},
	}
}

// read processes all lines of a file.
func (e *expander) read(f *file, text string) error {
	if err := e.size.spend(len(text)); err != nil {
		return err
	}
	if !strings.Contains(strings.TrimRight(text, "\n"), "\n") { // the lines may end with CR alone
		text = strings.ReplaceAll(text, "\r", "\n")
	}
	at := position{file: f.name}
	for raw := range strings.Lines(text) {
		e.lines++
		at.line++
		at.order = e.lines
		raw = strings.TrimRight(raw, "\r\n")
		line := withoutComment(raw)
		switch {
		case raw == "":
			e.continued = nil
		case line == "":
		case e.continued != nil:
			e.define(e.continued, line)
		default:
			if err := e.line(f, at, line, 0); err != nil {
				return err
			}
		}
	}
	return nil
}

// define adds a line to the value of a definition. A backslash at its end continues the value.
func (e *expander) define(value *strings.Builder, line string) {
	line, continues := strings.CutSuffix(line, `\`)
	line = strings.Trim(line, blanks)
	if line != "" && value.Len() > 0 {
		value.WriteByte('\n')
	}
	value.WriteString(line)
	e.continued = nil
	if continues {
		e.continued = value
	}
}

// line processes a line whose comment is removed. depth counts the expansions that produced it.
func (e *expander) line(f *file, at position, text string, depth int) error {
	switch {
	case len(text) > maxLine:
		return at.wrap(fmt.Errorf("the line exceeds the limit of %d bytes", maxLine))
	case strings.Contains(text, "\x00"):
		return at.wrap(errors.New("the line has a NUL byte, so this is not a text file"))
	case depth > maxDepth:
		return at.wrap(fmt.Errorf("the definitions exceed the limit of %d levels; one may refer to itself", maxDepth))
	}
	text = e.conditions.apply(at, strings.Trim(text, blanks))
	if name, value, ok := strings.Cut(text, "="); ok && definedName.MatchString(name) {
		e.definitions[name[1:]] = new(strings.Builder)
		e.define(e.definitions[name[1:]], value)
		return nil
	}
	if strings.HasPrefix(text, "~SEQ") || strings.HasPrefix(text, "~LST") {
		return at.wrap(errors.New("~SEQ and ~LST cannot be imported: write out the lines that they generate"))
	}
	expanded, replaced, err := e.expand(f, text)
	switch {
	case err != nil:
		return at.wrap(err)
	case !replaced:
		return e.final(f, at, text)
	}
	for part := range strings.SplitSeq(expanded, "\n") {
		if err := e.line(f, at, part, depth+1); err != nil {
			return err
		}
	}
	return nil
}

// final processes a line that has nothing left to expand.
func (e *expander) final(f *file, at position, text string) error {
	for _, name := range []string{"_RANDOM", "_ENV"} {
		if strings.Contains(text, "${"+name) {
			e.notes.warn(&directive{at: at, words: []string{name}}, "import does not replace it, so write out the value")
		}
	}
	keyword, pattern := cutBlank(text)
	if curlyQuote.MatchString(text) && keyword != "auth_pass" {
		e.notes.warn(&directive{at: at, words: []string{keyword}}, "%s", straightenQuotes)
	}
	if isInclude(keyword) && pattern != "" {
		return e.include(f, &directive{at: at, words: []string{keyword, pattern}})
	}
	if err := e.emit(at, strings.TrimSuffix(text, `\`)); err != nil {
		return at.wrap(err)
	}
	return nil
}

var (
	// definedName matches the left side of $NAME=VALUE.
	definedName = regexp.MustCompile(`^\$[A-Za-z_]\w*$`)
	// reference matches ${NAME}, and $NAME with the character that may end it.
	reference = regexp.MustCompile(`\$(?:\{[A-Za-z_]\w*\}|[A-Za-z_]\w*(?:[ \t,)]|$))`)
)

// expand replaces each defined name in a line once, and reports whether there was one.
func (e *expander) expand(f *file, text string) (expanded string, replaced bool, err error) {
	if !strings.Contains(text, "$") {
		return text, false, nil
	}
	expanded = reference.ReplaceAllStringFunc(text, func(found string) string {
		name := strings.Trim(found, "${} \t,)")
		value, ok := e.value(f, name)
		if !ok {
			return found
		}
		replaced = true
		err = e.expansion.spend(len(value))
		if err != nil {
			return ""
		}
		_, end, _ := strings.Cut(found, name)
		return value + strings.TrimPrefix(end, "}")
	})
	if replaced {
		err = e.expansion.spend(len(text)) // the rest of the line is copied too
	}
	return expanded, replaced, err
}

// value returns the value of a name that the file or keepalived defines.
func (e *expander) value(f *file, name string) (string, bool) {
	if value, ok := e.definitions[name]; ok {
		return value.String(), true
	}
	switch name {
	case "_INSTANCE":
		return e.source.ID, true
	case "_PWD":
		return f.dir, true
	case "_HASH":
		return "#", true
	case "_BANG":
		return "!", true
	}
	return "", false
}

// withoutComment removes the comment, which begins with # or ! outside double quotes, and the
// blanks around the rest. A backslash escapes both characters. A backslash at the comment's end is kept.
func withoutComment(text string) string {
	var line strings.Builder
	quoted := false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\' && i+1 < len(text):
			i++
			if quoted || text[i] != '#' && text[i] != '!' {
				line.WriteByte(c)
			}
		case c == '"':
			quoted = !quoted
		case !quoted && (c == '#' || c == '!'):
			if strings.HasSuffix(text, `\`) {
				line.WriteByte('\\')
			}
			return strings.Trim(line.String(), blanks)
		}
		line.WriteByte(text[i])
	}
	return strings.Trim(line.String(), blanks)
}
