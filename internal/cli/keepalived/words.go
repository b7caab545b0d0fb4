package keepalived

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

const blanks = " \t\n\r\v\f"

// curlyQuote matches what a blog or a word processor makes of a quote, but not an apostrophe within a word.
var curlyQuote = regexp.MustCompile(`[“”„″«»]|\B[‘’]|[‘’]\B`)

const straightenQuotes = `the line has curly quotes, which keepalived and import read as letters. Replace them with " or '`

// cutBlank splits a text after its first word.
func cutBlank(text string) (word, rest string) {
	if end := strings.IndexAny(text, blanks); end >= 0 {
		return text[:end], strings.TrimLeft(text[end:], blanks)
	}
	return text, ""
}

// fields splits a directive as keepalived does for all keywords but scripts: double quotes enclose
// a word, and there are no escapes. A quote without an end stays in its word.
func fields(text string) (words []string) {
	for text = strings.TrimLeft(text, blanks); text != ""; text = strings.TrimLeft(text, blanks) {
		word := ""
		rest := ""
		closed := false
		if text[0] == '"' {
			word, rest, closed = strings.Cut(text[1:], `"`)
		}
		if !closed {
			word = text
			rest = ""
			if end := strings.IndexAny(text[1:], blanks+`"`); end >= 0 {
				word = text[:end+1]
				rest = text[end+1:]
			}
		}
		words = append(words, word)
		text = rest
	}
	return words
}

// unquote splits a text as keepalived does for scripts: both kinds of quotes keep blanks, and a
// backslash begins an escape inside and outside them. keepalived applies this twice, to the line
// and then to the script's word, so "a\tb" is two arguments.
func unquote(text string) (words []string, err error) {
	for text = strings.TrimLeft(text, blanks); text != ""; text = strings.TrimLeft(text, blanks) {
		var word string
		word, text, err = cutQuoted(text)
		if err != nil {
			return nil, err
		}
		word, _, _ = strings.Cut(word, "\x00") // it is a C string
		words = append(words, word)
	}
	return words, nil
}

// cutQuoted returns the first word for unquote.
func cutQuoted(text string) (word, rest string, err error) {
	var b []byte
	var quote byte
	for text != "" && (quote != 0 || strings.IndexByte(blanks, text[0]) < 0) {
		c := text[0]
		text = text[1:]
		switch {
		case c == '\\' && text == "":
			return "", "", errors.New("the script ends with a backslash")
		case c == '\\':
			c, text = cutEscape(text)
			b = append(b, c)
		case quote != 0 && c == quote:
			quote = 0
		case quote == 0 && (c == '"' || c == '\''):
			quote = c
		default:
			b = append(b, c)
		}
	}
	if quote != 0 {
		return "", "", fmt.Errorf("the quote %c has no end", quote)
	}
	return string(b), text, nil
}

// cutEscape decodes the escape at the start of the text after a backslash.
func cutEscape(text string) (c byte, rest string) {
	if at := strings.IndexByte("abEfnrtv", text[0]); at >= 0 {
		return "\a\b\x1b\f\n\r\t\v"[at], text[1:]
	}
	if text[0] == 'c' && len(text) > 1 {
		return text[1] & 0x1f, text[2:]
	}
	if text[0] == 'x' {
		if c, n := leadingNumber(text[1:], 16); n > 0 {
			return c, text[1+n:]
		}
	}
	if c, n := leadingNumber(text[:min(len(text), 3)], 8); n > 0 {
		return c, text[n:]
	}
	return text[0], text[1:]
}

// leadingNumber returns the lowest byte of the number at the start of a text, and its length.
func leadingNumber(text string, base int) (c byte, length int) {
	for ; length < len(text); length++ {
		digit, err := strconv.ParseUint(text[length:length+1], base, 8)
		if err != nil {
			break
		}
		c = c*byte(base) + byte(digit)
	}
	return c, length
}
