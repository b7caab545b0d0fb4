package keepalived

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// line is a line of a configuration after its comments, conditions and definitions have been
// dealt with.
type line struct {
	number int // in the file
	text   string
}

const (
	// maxExpansion limits what definitions may expand to, in bytes. keepalived has no limit:
	// one that names itself would never end.
	maxExpansion = 1 << 20
	// expansionCost is what each expansion counts beside its length, so that empty ones end too.
	expansionCost = 256
)

// expander does what keepalived does with the text of a configuration before it looks for
// keywords (keepalived.conf(5), "ADVANCED CONFIGURATION").
type expander struct {
	id          string // keepalived's config-id
	definitions map[string]string
	conditional bool // there was a line with a condition
	left        int  // of maxExpansion
	lines       []line
}

func newExpander(s Source) *expander {
	return &expander{id: s.ID, left: maxExpansion, definitions: map[string]string{
		"_INSTANCE": s.ID, "_PWD": s.Dir, "_HASH": "#", "_BANG": "!",
	}}
}

// read adds all lines of a text.
func (e *expander) read(text string) error {
	rest := strings.Split(text, "\n")
	for i := 0; i < len(rest); i++ {
		number, text := i+1, withoutComment(rest[i])
		for ; strings.HasSuffix(text, `\`) && i+1 < len(rest); i++ {
			text = strings.TrimSuffix(text, `\`) + "\n" + withoutComment(rest[i+1])
		}
		if err := e.add(number, text); err != nil {
			return fmt.Errorf("line %d: %w", number, err)
		}
	}
	return nil
}

// add adds a text, which has several lines if it is continued, or stands for several.
func (e *expander) add(number int, text string) error {
	text, ok := e.meant(strings.TrimSpace(text))
	if !ok {
		return nil
	}
	if match := definition.FindStringSubmatch(text); match != nil {
		e.definitions[match[1]] = strings.TrimSpace(match[2])
		return nil
	}
	if strings.HasPrefix(text, "~SEQ") || strings.HasPrefix(text, "~LST") {
		return errors.New("~SEQ and ~LST cannot be imported: write down the lines that they stand for")
	}
	expanded := e.expand(text)
	if expanded == text && !strings.Contains(text, "\n") {
		e.lines = append(e.lines, line{number, text})
		return nil
	}
	if e.left -= len(expanded) + expansionCost; e.left < 0 {
		return errors.New("the definitions have no end")
	}
	for part := range strings.SplitSeq(expanded, "\n") {
		if err := e.add(number, part); err != nil {
			return err
		}
	}
	return nil
}

// meant takes the condition off a text: @ID before a line that is for that config-id only, and
// @^ID before one that is for all others. It reports whether the line is for ours.
func (e *expander) meant(text string) (string, bool) {
	condition, ok := strings.CutPrefix(text, "@")
	if !ok {
		return text, true
	}
	e.conditional = true
	id, rest := condition, ""
	if end := strings.IndexAny(condition, " \t\n"); end >= 0 {
		id, rest = condition[:end], strings.TrimSpace(condition[end:])
	}
	id, negative := strings.CutPrefix(id, "^")
	return rest, (id == e.id) != negative
}

var (
	// definition matches $NAME=VALUE. The value may have several lines.
	definition = regexp.MustCompile(`(?s)^\$([A-Za-z_][A-Za-z0-9_]*)=(.*)$`)
	// use matches ${NAME}, and $NAME before a blank.
	use = regexp.MustCompile(`\$(?:\{([A-Za-z_][A-Za-z0-9_]*)\}|([A-Za-z_][A-Za-z0-9_]*)(?:[ \t\n]|$))`)
)

// expand replaces the names that are defined, once.
func (e *expander) expand(text string) string {
	return use.ReplaceAllStringFunc(text, func(found string) string {
		name := strings.Trim(found, "${} \t\n")
		value, ok := e.definitions[name]
		if !ok {
			return found
		}
		_, blank, _ := strings.Cut(found, name)
		return value + strings.TrimPrefix(blank, "}")
	})
}

// withoutComment removes a comment, which begins with # or ! outside double quotes, and the
// blanks at the end. A backslash at the end continues the line also after a comment.
func withoutComment(text string) string {
	quoted := false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case !quoted && (c == '#' || c == '!'):
			rest := strings.TrimRight(text[i:], " \t\r")
			text = strings.TrimRight(text[:i], " \t\r")
			if strings.HasSuffix(rest, `\`) {
				text += `\`
			}
			return text
		}
	}
	return strings.TrimRight(text, " \t\r")
}
