// Package setting deals with values that people type into variables and flags, for both the
// configuration and the Consul client. Its functions are pure.
package setting

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// Trim removes what a shell would have removed from a value, but an environment file of Docker
// or one from Windows leaves in it: blanks, a carriage return, and quotes around the whole. It
// also removes the invisible marks that come with text copied from a web page.
func Trim(s string) string {
	s = strings.TrimFunc(s, Invisible)
	for _, quote := range []string{`"`, `'`} {
		if len(s) >= 2 && strings.HasPrefix(s, quote) && strings.HasSuffix(s, quote) && strings.Count(s, quote) == 2 {
			return strings.TrimFunc(s[1:len(s)-1], Invisible)
		}
	}
	return s
}

// Bool returns the value of a variable that is true or false, after [Trim]. An empty one is false.
func Bool(name, value string) (bool, error) {
	on, err := strconv.ParseBool(cmp.Or(Trim(value), "false"))
	if err != nil {
		return false, fmt.Errorf("%s is %q, but can only be true or false", name, value)
	}
	return on, nil
}

// Invisible reports whether a character is a blank of any kind, or a mark that shows nothing.
func Invisible(r rune) bool { return unicode.IsSpace(r) || unicode.Is(unicode.Cf, r) }

// ConsulAddressHint returns what is probably wrong with the address of a Consul agent, as a
// clause, or "". Such an address is still valid: a proxy may serve the API there.
func ConsulAddressHint(address string) string {
	scheme, rest, ok := strings.Cut(address, "://")
	if !ok {
		scheme = "http"
		rest = address
	}
	u, err := url.Parse("http://" + rest)
	switch {
	case err != nil || scheme == "unix":
	case slices.Contains(strings.Split(u.Path, "/"), "ui"):
		return "this is the address of Consul's web UI; remove /ui and what follows"
	case u.Path == "/v1" || strings.HasPrefix(u.Path, "/v1/"):
		return "the client adds the path of the API itself; remove /v1 and what follows"
	case u.Port() == "" && scheme == "http":
		return "the address has no port, which means port 80; Consul usually listens on " + u.Host + ":8500"
	}
	return ""
}
