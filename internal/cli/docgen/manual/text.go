package manual

import (
	"regexp"
	"strings"
)

// The fonts of roff.
const (
	roman  = "R"
	bold   = "B" // what is typed as it is
	italic = "I" // what stands for something else, and names of files
)

// span is text in one font.
type span struct{ font, text string }

// text is a paragraph, or a part of one.
type text []span

// The blocks of a page.
type (
	heading   text
	paragraph text
	lines     []text
	code      string // lines that are shown as they are
	bullets   []text
	// definitions are terms, each with its meaning.
	definitions []definition
	definition  struct {
		term    text
		meaning lines
	}
)

func (t text) String() string {
	var b strings.Builder
	for _, s := range t {
		b.WriteString(s.text)
	}
	return b.String()
}

// sentence makes a phrase a sentence: with a capital and a full stop. Code alone is no phrase.
func sentence(t text) text {
	if len(t) == 0 || len(t) == 1 && t[0].font != roman {
		return t
	}
	t = append(text{}, t...)
	if first := &t[0]; first.font == roman && lowerWord.MatchString(first.text) {
		first.text = strings.ToUpper(first.text[:1]) + first.text[1:]
	}
	if !strings.HasSuffix(t.String(), ".") {
		t = append(t, span{roman, "."})
	}
	return t
}

// lowerWord matches a text that begins with a word, and not with a name such as on_loss.
var lowerWord = regexp.MustCompile(`^[a-z]+([ ,:;]|$)`)
