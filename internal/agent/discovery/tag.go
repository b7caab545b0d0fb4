package discovery

import (
	"errors"
	"net/netip"
	"regexp"
	"strings"

	"github.com/agext/levenshtein"
)

const (
	// tagLetters are the letters of [config.AddressTag], of which a misspelt tag may have maxTypos wrong.
	tagLetters = "consulvipaddress"
	maxTypos   = 2
)

var (
	errName = errors.New("the service's name must have at most 100 letters, digits, dots, dashes and underscores")

	// inNamespace matches the tags that are reserved for this program, in lower case.
	inNamespace = regexp.MustCompile(`^consul[-_]vip[.=:]`)
	// serviceName keeps the names short that go into records, member keys and labels.
	serviceName = regexp.MustCompile(`^[A-Za-z0-9._-]{1,100}$`)
)

// meant reports whether a tag is meant for this program. That includes misspelt ones, so that they are shown.
func meant(tag string) bool {
	tag = strings.ToLower(strings.TrimSpace(tag))
	if inNamespace.MatchString(tag) {
		return true
	}
	key := tag
	value := ""
	if i := strings.IndexAny(tag, "=:"); i >= 0 {
		key = tag[:i]
		value = tag[i+1:]
	}
	key = lettersOf(key)
	_, notAddress := netip.ParseAddr(strings.TrimSpace(value))
	switch {
	case strings.Contains(key, "consulvipaddr"), strings.HasPrefix(key, "consulvip") && notAddress == nil:
		return true
	case len(key) > len(tagLetters)+maxTypos:
		return false
	}
	return levenshtein.Distance(key, tagLetters, nil) <= maxTypos
}

// lettersOf drops all but the letters a to z, so that no choice of separators or quotes hides a tag.
func lettersOf(text string) string {
	return strings.Map(func(r rune) rune {
		if r < 'a' || r > 'z' {
			return -1
		}
		return r
	}, text)
}
