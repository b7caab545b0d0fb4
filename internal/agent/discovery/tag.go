package discovery

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"strings"

	"github.com/agext/levenshtein"

	"github.com/consul-vip/consul-vip/config"
)

const (
	// AddressTag begins the tag by which a service asks for an address.
	AddressTag = "consul-vip.address="
	// tagLetters are the letters of AddressTag, of which a misspelt tag may have maxTypos wrong.
	tagLetters = "consulvipaddress"
	maxTypos   = 2
)

var (
	errMisspelt  = errors.New("the tag must begin with exactly " + AddressTag)
	errMalformed = errors.New("not a tag such as " + AddressTag + "10.77.0.100; each address needs its own, without a prefix length")
	errName      = errors.New("the service's name must have at most 100 letters, digits, dots, dashes and underscores")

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
	key, value := tag, ""
	if i := strings.IndexAny(tag, "=:"); i >= 0 {
		key, value = tag[:i], tag[i+1:]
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

// parseTag returns the address that a tag asks for. A prefix length would add a route to the host.
func parseTag(tag string) (netip.Addr, error) {
	value, ok := strings.CutPrefix(strings.TrimSpace(tag), AddressTag)
	if !ok {
		return netip.Addr{}, errMisspelt
	}
	addr, err := netip.ParseAddr(strings.TrimSpace(value))
	if err != nil || addr.Zone() != "" {
		return netip.Addr{}, errMalformed
	}
	if _, err := config.ParseAddress(addr.String()); err != nil {
		return netip.Addr{}, fmt.Errorf("%s is not a unicast address that a host may have", addr)
	}
	return addr, nil
}
