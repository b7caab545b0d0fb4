package keepalived

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// isAddress reports whether a text is an IP address, with or without a prefix length.
func isAddress(text string) bool {
	_, err := netip.ParseAddr(text)
	if strings.Contains(text, "/") {
		_, err = netip.ParsePrefix(text)
	}
	return err == nil
}

// interfaceName returns a name that Linux accepts (IFNAMSIZ).
func interfaceName(name string) (string, error) {
	odd := strings.ContainsFunc(name, func(r rune) bool {
		return strings.ContainsRune("/:$<>", r) || unicode.IsSpace(r) || !unicode.IsPrint(r)
	})
	if name == "" || len(name) > 15 || name == "." || name == ".." || odd {
		return "", fmt.Errorf("%q is not the name of an interface", name)
	}
	return name, nil
}

// number reads the argument of a directive.
func number(d *directive, least, most int) (int, error) {
	n, err := strconv.Atoi(d.argument())
	if err != nil || n < least || n > most {
		return 0, fmt.Errorf("%s: %q is not a number from %d to %d", d.keyword(), d.argument(), least, most)
	}
	return n, nil
}

// longest is the longest time that consul-vip accepts for any of these keys.
const longest = time.Hour

// seconds reads the argument of a directive, a number of seconds. consul-vip accepts least to
// longest, so the result is the nearest time.
func seconds(d *directive, least time.Duration) (time.Duration, error) {
	s, err := strconv.ParseFloat(d.argument(), 64)
	if err != nil || s < 0 || s != s {
		return 0, fmt.Errorf("%s: %q is not a number of seconds", d.keyword(), d.argument())
	}
	s = min(s, longest.Seconds())
	return max(least, time.Duration(s*float64(time.Second)).Round(time.Millisecond)), nil
}

// refresh reads how often a master announces its addresses again. In keepalived 0 means never;
// here the default applies then.
func refresh(d *directive) (time.Duration, error) {
	if d.argument() == "0" {
		return 0, nil
	}
	return seconds(d, time.Second)
}

// segment makes a name for a block of consul-vip: letters, digits, dots, dashes and underscores.
func segment(name string) string {
	name = strings.Map(func(r rune) rune {
		if r < unicode.MaxASCII && (unicode.IsLetter(r) || unicode.IsDigit(r)) || strings.ContainsRune("._-", r) {
			return r
		}
		return '-'
	}, name)
	if name == "" || name == "." || name == ".." {
		return "unnamed" + strings.ReplaceAll(name, ".", "-")
	}
	return name
}
