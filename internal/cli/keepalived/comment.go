package keepalived

import (
	"fmt"
	"strings"
)

// position is a line of the input.
type position struct {
	file  string // an included file, or "" for the main one
	line  int
	order int // counts the lines of all files as they are read
}

func (p position) String() string {
	if p.file == "" {
		return fmt.Sprintf("line %d", p.line)
	}
	return fmt.Sprintf("line %d of %s", p.line, p.file)
}

// wrap adds the position to an error.
func (p position) wrap(err error) error { return fmt.Errorf("%s: %w", p, err) }

// comment is the text above a block of the result.
type comment struct {
	title string
	notes []note
}

// note explains how a line was converted.
type note struct {
	at      position
	text    string
	warning bool
}

// remark adds a note that needs no action.
func (c *comment) remark(d *directive, format string, args ...any) {
	c.notes = append(c.notes, note{at: d.at, text: d.label() + ": " + fmt.Sprintf(format, args...) + "."})
}

// warn adds a warning for a line whose effect differs from that under keepalived.
func (c *comment) warn(d *directive, format string, args ...any) {
	c.remark(d, format, args...)
	c.notes[len(c.notes)-1].warning = true
}

// entries returns the entries of a list, and warns of words outside its braces.
func (c *comment) entries(list *directive) []*directive {
	if len(list.words) > 1 {
		c.warn(list, "the words after the keyword are left out, because the entries of a list belong in braces")
	}
	return list.block
}

// titled returns a comment that names a block of the input.
func titled(d *directive) comment {
	return comment{title: fmt.Sprintf("%s, %s", strings.TrimSpace(d.keyword()+" "+d.argument()), d.at)}
}
