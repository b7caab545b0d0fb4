package setting

import (
	"fmt"
	"regexp"
)

var (
	dottedQuad  = regexp.MustCompile(`\d+(?:\.\d+){3}`)
	leadingZero = regexp.MustCompile(`\b0+(\d)`)
)

// WithoutZeros removes the leading zeros from the numbers of a text with an IPv4 address, and reports whether there were
// any. No parser here accepts them, because inet_aton(3) reads such a number as octal and other programs as decimal.
func WithoutZeros(text string) (meant string, found bool) {
	if !dottedQuad.MatchString(text) {
		return text, false
	}
	meant = leadingZero.ReplaceAllString(text, "$1")
	return meant, meant != text
}

// NotAnAddress returns the error for a text that is no IP address.
func NotAnAddress(text string) error {
	meant, zeros := WithoutZeros(text)
	if zeros {
		return fmt.Errorf("%q has a leading zero, which some programs read as octal; did you mean %q?", text, meant)
	}
	return fmt.Errorf("%q is not an IP address", text)
}
