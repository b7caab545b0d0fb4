package manual

import (
	"slices"
	"strings"

	"github.com/consul-vip/consul-vip/internal/cli/docgen/usage"
)

// section is a heading of a page of docs and what is below it.
type section struct {
	heading text
	blocks  []block
}

// split divides a page of docs into its sections. The first one has the title of the page.
func split(blocks []block) (sections []section) {
	for _, b := range blocks {
		if h, ok := b.(heading); ok {
			sections = append(sections, section{heading: text(h)})
			continue
		}
		last := &sections[len(sections)-1]
		last.blocks = append(last.blocks, b)
	}
	return sections
}

// title is the heading in capitals, as in all manual pages. Code stays as it is typed.
func (s section) title() string {
	var b strings.Builder
	for _, part := range s.heading {
		if part.font == roman {
			part.text = strings.ToUpper(part.text)
		}
		b.WriteString(part.text)
	}
	if usual, ok := usualTitles[b.String()]; ok {
		return usual
	}
	return b.String()
}

// usualTitles are those that people look for in a manual page.
var usualTitles = map[string]string{"EXIT CODES": "EXIT STATUS", "FLAGS": "OPTIONS", "ENVIRONMENT VARIABLES": "ENVIRONMENT"}

// command is the name of the command that the heading names; empty: it names none.
func (s section) command(commands []usage.Command) string {
	for _, part := range s.heading {
		named := func(c usage.Command) bool { return part.font == bold && part.text == c.Name }
		if i := slices.IndexFunc(commands, named); i >= 0 {
			return commands[i].Name
		}
	}
	return ""
}
