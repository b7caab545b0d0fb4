package manual

import (
	"regexp"
	"strings"
)

var (
	// introduction matches the comment at the beginning of a configuration.
	introduction = regexp.MustCompile(`^(#.*\n)+`)
	comment      = regexp.MustCompile(`(?m)^ *#.*\n| +# [^"\n]*$`)
)

// example is a configuration: its first comment as text, and its keys without the comments among
// them, which are too wide for a manual page.
func example(source string) (blocks []block) {
	text := introduction.FindString(source)
	for part := range strings.SplitSeq(strings.ReplaceAll("\n"+text, "\n#", "\n"), "\n\n") {
		blocks = append(blocks, paragraph(plain(part)))
	}
	return append(blocks, code(strings.TrimSpace(comment.ReplaceAllString(source[len(text):], ""))))
}
