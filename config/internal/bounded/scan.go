package bounded

import (
	"bytes"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/consul-vip/consul-vip/internal/lib/setting"
)

const notUTF8 = "The text here is not UTF-8; it may be Latin-1, Windows-1252, or UTF-16 without a byte order mark. Save the file as UTF-8."

// scanner measures a text without keeping its tokens. It tells code from comments and strings as
// the library's lexer does (hclsyntax/scan_tokens.rl), and leaves all other checks to the library.
type scanner struct {
	text   []byte
	at     int
	open   []frame // the first is the text itself
	depth  int     // frames and their operators
	tokens int
	broken bool // a string or comment does not end, so nothing after it can be measured

	problem   string
	problemAt int
}

// frame is a bracket or a string that is open.
type frame struct {
	kind frameKind
	// operators counts what the parser or the evaluation recurses for within the frame: the
	// operators of the current element, or the open directives of a template.
	operators int
	closer    byte   // of code
	start     int    // of a string
	marker    []byte // the last line of a heredoc
}

type frameKind int

const (
	lines     frameKind = iota // code in which a newline ends an element: a body or an object
	code                       // other code
	directive                  // %{ before its keyword
	quoted
	heredoc
)

// file scans the native syntax. It returns the ends of pieces of about size tokens, each of which
// can be parsed alone.
func (s *scanner) file(size int) (ends []int) {
	s.open = []frame{{kind: lines}}
	piece := s.tokens
	block := s.tokens
	blockAt := 0
	for s.more() {
		s.next()
		if s.tokens-block > maxBlockTokens {
			s.fail(blockTooLarge, blockAt)
		}
		if len(s.open) == 1 && s.text[s.at-1] == '\n' {
			block = s.tokens
			blockAt = s.at
			if s.tokens-piece >= size {
				piece = s.tokens
				ends = append(ends, s.at)
			}
		}
	}
	return append(ends, s.at)
}

// template scans the content of a JSON string.
func (s *scanner) template() {
	s.open = []frame{{kind: heredoc}}
	for first := s.tokens; s.more(); s.next() {
		if s.tokens-first > maxBlockTokens {
			s.fail(blockTooLarge, 0)
		}
	}
}

// more checks the limits, and reports whether there is more to scan.
func (s *scanner) more() bool {
	switch {
	case s.depth > maxDepth:
		s.fail(tooDeep, s.at-1)
	case s.tokens > maxTokens:
		s.fail(tooManyTokens, s.at-1)
	}
	return s.problem == "" && !s.broken && s.at < len(s.text)
}

func (s *scanner) fail(problem string, at int) {
	if s.problem == "" {
		s.problem = problem
		s.problemAt = at
	}
}

// next scans one token.
func (s *scanner) next() {
	s.tokens++
	if top := s.top(); top.kind >= quoted {
		start := top.start
		s.literal()
		s.limitString(start)
		// For each part of a string, the library copies the parts before it.
		s.tokens += (s.at - start) >> 12
		return
	}
	for s.skip(" ") || s.skip("\t") {
	}
	if s.at == len(s.text) {
		return
	}
	switch c := s.text[s.at]; {
	case c == '#' || s.sees("//"):
		s.comment("\n")
	case s.sees("/*"):
		s.comment("*/")
	case s.invisible() > 0:
		s.blank()
	case isDigit(c):
		s.number()
	case isLetter(c):
		s.keyword(s.word())
	case !s.sees("<<") || !s.heredoc():
		s.punctuation(c)
	}
}

func (s *scanner) punctuation(c byte) {
	s.at++
	switch top := s.top(); c {
	case 0:
		s.fail(notUTF8, s.at-1)
	case '"':
		s.push(frame{kind: quoted, start: s.at})
	case '{':
		s.push(frame{kind: lines, closer: '}'})
	case '(':
		s.push(frame{kind: code, closer: ')'})
	case '[':
		s.operators(+1) // it may be an index
		s.push(frame{kind: code, closer: ']'})
	case '}', ')', ']':
		if c == top.closer {
			s.pop()
		}
	case ',':
		s.operators(-top.operators)
	case '\n':
		if top.kind == lines {
			s.operators(-top.operators)
		}
	case '=', '&', '|':
		if s.skip(string(c)) {
			s.operators(+1)
		}
	case '!', '-', '+', '*', '/', '%', '<', '>', '?', '.':
		s.operators(+1)
	}
}

// keyword notes the words that change how the parser nests.
func (s *scanner) keyword(word []byte) {
	top := s.top()
	if top.kind == directive {
		template := &s.open[len(s.open)-2]
		switch w := string(word); {
		case w == "if" || w == "for":
			template.operators++
			s.depth++
		case (w == "endif" || w == "endfor") && template.operators > 0:
			template.operators--
			s.depth--
		}
	}
	if top.kind == directive || string(word) == "for" {
		top.kind = code
	}
}

// comment skips a comment, and replaces its bytes that are not UTF-8. It leaves a line's end.
func (s *scanner) comment(end string) {
	rest := s.text[s.at:]
	n := bytes.IndexByte(rest, '\n')
	if end != "\n" {
		n = bytes.Index(rest[2:], []byte(end))
		if n < 0 {
			s.at += 2
			s.broken = true
			return
		}
		n += 4
	} else if n < 0 {
		n = len(rest)
	}
	for i := 0; i < n; {
		r, size := utf8.DecodeRune(rest[i:n])
		if r == utf8.RuneError && size == 1 {
			rest[i] = '?'
		}
		i += size
	}
	s.at += n
}

// invisible returns the length of the next character if it is one beyond ASCII that shows nothing, or else 0. Text from a web
// page has no-break spaces, and concatenated files have byte order marks.
func (s *scanner) invisible() int {
	r, size := utf8.DecodeRune(s.text[s.at:])
	if r < utf8.RuneSelf || !setting.Invisible(r) {
		return 0
	}
	return size
}

// blank replaces an invisible character by blanks.
func (s *scanner) blank() {
	for range s.invisible() {
		s.text[s.at] = ' '
		s.at++
	}
}

func (s *scanner) word() []byte {
	start := s.at
	for s.at < len(s.text) && (isLetter(s.text[s.at]) || isDigit(s.text[s.at]) || s.text[s.at] == '-') && s.invisible() == 0 {
		if s.text[s.at] >= utf8.RuneSelf {
			s.tokens++ // if it is no letter
		}
		s.character()
	}
	return s.text[start:s.at]
}

func (s *scanner) number() {
	start := s.at
	for s.at < len(s.text) && (isDigit(s.text[s.at]) || s.text[s.at] == '.') {
		s.at++
	}
	digits := s.at - start
	if s.skip("e") || s.skip("E") {
		_ = s.skip("+") || s.skip("-")
		from := s.at
		for s.at < len(s.text) && isDigit(s.text[s.at]) {
			s.at++
		}
		exponent, _ := strconv.ParseInt(string(s.text[from:s.at]), 10, 24) // the greatest, on overflow
		digits += int(exponent)
		if from == s.at {
			s.at = start + digits // no exponent after all
		}
	}
	if digits > maxDigits {
		s.fail(numberTooLong, start)
	}
}

// heredoc opens a heredoc, if one begins here.
func (s *scanner) heredoc() bool {
	start := s.at
	s.at += len("<<")
	s.skip("-")
	if marker := s.word(); len(marker) > 0 && isLetter(marker[0]) && (s.skip("\n") || s.skip("\r\n")) {
		s.push(frame{kind: heredoc, start: start, marker: marker})
		return true
	}
	s.at = start
	return false
}

// literal scans the next part of a string or heredoc.
func (s *scanner) literal() {
	top := s.top()
	if top.marker != nil && s.text[s.at-1] == '\n' {
		if line, _, ended := bytes.Cut(s.text[s.at:], []byte("\n")); ended && bytes.Equal(bytes.TrimSpace(line), top.marker) {
			s.at += len(line)
			s.pop()
			return
		}
	}
	switch {
	case s.skip("$${") || s.skip("%%{"):
	case s.skip("${"):
		s.push(frame{kind: code, closer: '}'})
	case s.skip("%{"):
		s.push(frame{kind: directive, closer: '}'})
	case s.skip("\n"):
		s.broken = top.kind == quoted
	case top.kind == quoted && s.skip(`"`):
		s.pop()
	default:
		special := "$%\n"
		if top.kind == quoted {
			special = "$%\n\"\\"
			if s.skip(`\`) && (s.at == len(s.text) || s.sees("\n")) {
				return
			}
		}
		for s.character(); s.at < len(s.text) && strings.IndexByte(special, s.text[s.at]) < 0; {
			s.character()
		}
	}
}

// json scans JSON.
func (s *scanner) json() {
	for s.more() {
		c := s.text[s.at]
		switch {
		case c == 0:
			s.fail(notUTF8, s.at)
		case c <= ' ':
			s.at++
			continue
		case s.invisible() > 0:
			s.blank()
		case isDigit(c):
			s.number()
		case isLetter(c):
			s.word()
		case s.skip(`"`):
			s.jsonString()
		case s.skip("{") || s.skip("["):
			s.depth++
		case s.skip("}") || s.skip("]"):
			s.depth--
		default:
			s.at++
		}
		s.tokens += jsonWeight
	}
}

func (s *scanner) jsonString() {
	start := s.at
	for s.at < len(s.text) && !s.skip(`"`) && !s.skip("\n") {
		if !s.skip(`\\`) && !s.skip(`\"`) {
			s.character()
		}
	}
	s.limitString(start)
}

func (s *scanner) limitString(start int) {
	if s.at-start > maxString {
		s.fail(stringTooLong, start)
	}
}

// character skips a character outside of comments.
func (s *scanner) character() {
	r, size := utf8.DecodeRune(s.text[s.at:])
	if r == utf8.RuneError && size == 1 {
		s.fail(notUTF8, s.at)
	}
	s.at += size
}

func (s *scanner) sees(prefix string) bool {
	return len(s.text)-s.at >= len(prefix) && string(s.text[s.at:s.at+len(prefix)]) == prefix
}

func (s *scanner) skip(prefix string) bool {
	found := s.sees(prefix)
	if found {
		s.at += len(prefix)
	}
	return found
}

func (s *scanner) top() *frame { return &s.open[len(s.open)-1] }

func (s *scanner) push(f frame) {
	s.open = append(s.open, f)
	s.depth++
}

func (s *scanner) pop() {
	s.depth -= 1 + s.top().operators
	s.open = s.open[:len(s.open)-1]
}

func (s *scanner) operators(n int) {
	s.top().operators += n
	s.depth += n
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

func isLetter(c byte) bool { return 'a' <= c|0x20 && c|0x20 <= 'z' || c == '_' || c >= utf8.RuneSelf }
