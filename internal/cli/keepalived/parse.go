package keepalived

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// directive is a keyword or a list entry, with its arguments and its block.
type directive struct {
	at    position
	text  string   // as written, without the block
	words []string // at least one
	block []*directive
}

func (d *directive) keyword() string { return d.words[0] }

// argument returns the first word after the keyword, or "".
func (d *directive) argument() string {
	if len(d.words) < 2 {
		return ""
	}
	return d.words[1]
}

// labelPattern matches the part of a first word that a message may show.
var labelPattern = regexp.MustCompile(`^[^=]{0,64}`)

// label names the directive in a message. It omits all values, because one may be a password.
func (d *directive) label() string { return labelPattern.FindString(d.keyword()) }

// parser builds the tree of directives.
type parser struct {
	notes *comment
	open  []*directive // the blocks around the current line; the first is the file
	last  *directive   // the directive that a { would belong to, or nil

	strayBrace          bool // has been reported
	directives, scripts budget
}

func newParser(notes *comment) *parser {
	return &parser{
		notes:      notes,
		open:       []*directive{{}},
		directives: budget{limit: maxDirectives, format: "the configuration exceeds the limit of %d keywords and list entries"},
		scripts:    budget{limit: maxScripts, format: "the lines with scripts exceed the limit of %d bytes"},
	}
}

// finish returns the directives at the top level. Like keepalived, it closes the blocks that are still open. But if a brace
// is missing earlier, keepalived mixes the following blocks into the open one, which nobody can have meant.
func (p *parser) finish() ([]*directive, error) {
	if len(p.open) > 1 {
		d := p.open[len(p.open)-1]
		if hasStrayBlock(p.open[1]) {
			return nil, d.at.wrap(fmt.Errorf("the block of %s has no end: add a }", d.label()))
		}
		p.notes.warn(d, "its block has no }, so it ends with the file, as in keepalived. Check that the file is complete")
	}
	return p.open[0].block, nil
}

// hasStrayBlock reports whether a block contains, at any depth, a block that belongs elsewhere.
func hasStrayBlock(outer *directive) bool {
	return slices.ContainsFunc(outer.block, func(d *directive) bool {
		return d.block != nil && (misplaced(outer.keyword(), d) || hasStrayBlock(d))
	})
}

// line adds the directives and braces of a line.
func (p *parser) line(at position, text string) (err error) {
	for text = strings.TrimLeft(text, blanks); text != "" && err == nil; text = strings.TrimLeft(text, blanks) {
		length := 1
		switch {
		case strings.HasPrefix(text, "{{"), strings.HasPrefix(text, "{%"):
			err = errors.New("this is a template: import the rendered file")
		case text[0] == '{':
			err = p.begin()
		case text[0] == '}':
			p.end(at)
		default:
			length = beforeBrace(text)
			err = p.add(at, text[:length])
		}
		text = text[length:]
	}
	return err
}

// add adds a directive to the innermost block.
func (p *parser) add(at position, text string) error {
	block := p.open[len(p.open)-1]
	p.last = &directive{at: at, text: text, words: fields(text)}
	block.block = append(block.block, p.last)
	if len(p.open) > 1 && lacksValue(block, p.last) {
		return fmt.Errorf("%s needs a value", p.last.keyword())
	}
	if keyword := p.last.keyword(); keyword == "script" || keyword == "process" || isNotify(keyword) {
		if err := p.scripts.spend(len(text)); err != nil {
			return err
		}
	}
	return p.directives.spend(1)
}

// begin opens the block of the last directive, which may be on an earlier line.
func (p *parser) begin() error {
	switch {
	case p.last == nil:
		return errors.New("there is a { without a keyword")
	case len(p.open) > maxDepth:
		return fmt.Errorf("the blocks exceed the limit of %d levels", maxDepth)
	}
	p.open, p.last = append(p.open, p.last), nil
	return nil
}

// end closes the innermost block.
func (p *parser) end(at position) {
	if len(p.open) > 1 {
		p.open = p.open[:len(p.open)-1]
	} else if !p.strayBrace {
		p.strayBrace = true
		p.notes.warn(&directive{at: at, words: []string{"}"}}, "it has no {. keepalived ignores all such braces, so they are left out")
	}
	p.last = nil
}

// beforeBrace returns the length of the text before the first brace outside double quotes. It
// skips an undefined ${NAME}, so that an error can show it.
func beforeBrace(text string) int {
	var closer byte
	for i := range len(text) {
		switch c := text[i]; {
		case closer != 0:
			if c == closer {
				closer = 0
			}
		case c == '"':
			closer = c
		case strings.HasPrefix(text[i:], "${"):
			closer = '}'
		case c == '{', c == '}':
			return i
		}
	}
	return len(text)
}
