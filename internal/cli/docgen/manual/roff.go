package manual

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

const (
	// lineLength is how long a line of the source of a page may be, in bytes. mandoc complains of more than 80.
	lineLength = 78
	// textWidth is what a terminal of 80 columns has left for text.
	textWidth = 72
	// widestTerm is how long a term may be to have its meaning beside it, not below.
	widestTerm = 34
)

// roff is the source of a page, with the macros of man(7).
type roff struct {
	strings.Builder
	begun bool // the section has a block already, from which the next one must be set off
}

// block is a part of a section.
type block interface{ write(r *roff) }

func (r *roff) section(title string, blocks ...block) {
	if len(blocks) == 0 {
		return
	}
	fmt.Fprintf(r, ".SH %s\n", escape(title))
	r.begun = false
	for _, b := range blocks {
		b.write(r)
		r.begun = true
	}
}

// next sets a block off from the one before it.
func (r *roff) next() {
	if r.begun {
		r.WriteString(".PP\n")
	}
}

func (h heading) write(r *roff) {
	fmt.Fprintf(r, ".SS %s\n", escape(text(h).String()))
}

func (p paragraph) write(r *roff) {
	r.next()
	r.text(text(p))
}

func (l lines) write(r *roff) {
	for i, line := range l {
		if i > 0 {
			r.WriteString(".br\n")
		}
		r.text(line)
	}
}

func (c code) write(r *roff) {
	r.next()
	r.WriteString(".in +4n\n.EX\n")
	for line := range strings.SplitSeq(string(c), "\n") {
		r.WriteString(guard(escape(line)) + "\n")
	}
	r.WriteString(".EE\n.in\n.nh\n") // .EE turns hyphenation on
}

func (b bullets) write(r *roff) {
	for _, item := range b {
		r.WriteString(".IP \\(bu 2\n")
		r.text(item)
	}
}

// write puts short meanings beside their terms, and leaves no empty lines between them.
func (d definitions) write(r *roff) {
	widest, short := 0, true
	for _, one := range d {
		widest = max(widest, utf8.RuneCountInString(one.term.String()))
	}
	for _, one := range d {
		short = short && len(one.meaning) == 1 && widest+len(one.meaning[0].String()) < textWidth+widestTerm
	}
	indent := ""
	if short && widest <= widestTerm {
		indent = fmt.Sprintf(" %dn", widest+2)
	}
	for i, one := range d {
		if short && i == 1 {
			r.WriteString(".PD 0\n")
		}
		r.WriteString(".TP" + indent + "\n")
		r.WriteString(guard(roffOf(one.term)) + "\n")
		one.meaning.write(r)
	}
	if short && len(d) > 1 {
		r.WriteString(".PD\n")
	}
}

// text writes a text in lines. Each sentence begins one: only behind a full stop at the end of a
// line roff puts the wider space.
func (r *roff) text(t text) {
	line := ""
	for word := range strings.FieldsSeq(roffOf(t)) {
		if line != "" && (len(line)+1+len(word) > lineLength || endsSentence(line)) {
			r.WriteString(guard(line) + "\n")
			line = ""
		}
		if line != "" {
			line += " "
		}
		line += word
	}
	r.WriteString(guard(line) + "\n")
}

// endsSentence reports whether roff sees the end of a sentence at the end of a line.
func endsSentence(line string) bool {
	return strings.HasSuffix(strings.TrimRight(strings.TrimSuffix(line, `\fR`), `)"`), ".")
}

// roffOf is a text with its fonts.
func roffOf(t text) string {
	var b strings.Builder
	for _, s := range t {
		if s.font == roman {
			b.WriteString(escape(s.text))
		} else {
			literal := escape(s.text)
			if strings.HasSuffix(literal, ".") {
				literal += `\&` // no end of a sentence
			}
			b.WriteString(`\f` + s.font + literal + `\fR`)
		}
	}
	return b.String()
}

// escape makes roff show s as it is, in ASCII. Three dots are no end of a sentence.
func escape(s string) string {
	var b strings.Builder
	for _, r := range escapes.Replace(s) {
		if r < utf8.RuneSelf {
			b.WriteRune(r)
		} else {
			fmt.Fprintf(&b, `\[u%04X]`, r)
		}
	}
	return b.String()
}

var escapes = strings.NewReplacer(
	`\`, `\e`, `-`, `\-`, `'`, `\(aq`, `"`, `\(dq`, "`", `\(ga`, `^`, `\(ha`, `~`, `\(ti`, `...`, `...\&`,
)

// guard keeps roff from taking a line for a macro.
func guard(line string) string {
	if strings.HasPrefix(line, ".") {
		return `\&` + line
	}
	return line
}
