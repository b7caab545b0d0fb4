package config

import (
	"fmt"
	"net/url"
	"path"
	"regexp"
	"strconv"
	"strings"
	"unicode"
)

// interfaceName accepts the names that Linux accepts, at most 15 bytes (IFNAMSIZ).
func interfaceName(s string) (string, string) {
	bad := strings.IndexFunc(s, func(r rune) bool {
		return r == '/' || r == ':' || unicode.IsSpace(r) || !unicode.IsPrint(r)
	})
	switch {
	case s == "":
		return "", "The name is empty. Remove the key to use the interface whose subnet contains the address."
	case len(s) > 15:
		return "", fmt.Sprintf("%q has %d characters; an interface name has at most 15.", s, len(s))
	case s == "." || s == ".." || bad >= 0:
		return "", fmt.Sprintf("%q is not an interface name, such as eth0 or bond0.100.", s)
	}
	return s, ""
}

// segment matches the part of a key between two slashes.
var segment = regexp.MustCompile(`^[A-Za-z0-9._-]+$`)

func isSegment(s string) bool { return segment.MatchString(s) && s != "." && s != ".." }

func isLetterOrDigit(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) }

func nodeName(s string) (string, string) {
	switch {
	case s == "":
		return "", "The name is empty. Remove the key to use the node name of the local Consul agent."
	case len(s) > 253 || !isSegment(s) || !strings.ContainsFunc(s, isLetterOrDigit):
		// In the pin of an address a bare dash means that no node may own it.
		return "", fmt.Sprintf("%q is not a node name. Use letters, digits, dots, dashes and underscores, with at least one letter or digit.", s)
	}
	return s, ""
}

// longestPrefix is Consul's limit for a value in the metadata of a service, where an instance
// registers its prefix (agent/structs: metaValueMaxLength).
const longestPrefix = 512

func keyPrefix(s string) (string, string) {
	// ACL rules contain the prefix with a slash at its end, so accept it here as well.
	clean := strings.TrimSuffix(strings.TrimPrefix(s, "/"), "/")
	for part := range strings.SplitSeq(clean, "/") {
		if !isSegment(part) {
			return "", fmt.Sprintf("%q is not a key prefix. Use segments of letters, digits, dots, dashes and underscores, separated by single slashes, such as \"infra/consul-vip\".", s)
		}
	}
	if len(clean) > longestPrefix {
		return "", fmt.Sprintf("%q has %d characters; a key prefix has at most %d.", s, len(clean), longestPrefix)
	}
	return clean, ""
}

// label matches a DNS label, because Consul answers DNS queries for a service.
var label = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9-]{0,61}[A-Za-z0-9])?$`)

func serviceName(s string) (string, string) {
	if !label.MatchString(s) {
		return "", fmt.Sprintf("%q is not a service name. Use a DNS label: at most 63 letters, digits and dashes.", s)
	}
	return s, ""
}

// checkedService accepts the names that a pool accepts. Consul also registers a service whose name is no DNS label.
func checkedService(s string) (string, string) {
	if !isSegment(s) {
		return "", fmt.Sprintf("%q is not a service name. Use letters, digits, dots, dashes and underscores.", s)
	}
	return s, ""
}

// longestSocket is the longest path of a unix socket: sun_path has 108 bytes with the zero
// at its end.
const longestSocket = 107

// socketPath also accepts an empty text, which turns the socket off.
func socketPath(s string) (string, string) {
	switch {
	case s == "":
		return "", ""
	case len(s) > longestSocket:
		return "", fmt.Sprintf("%q has %d bytes; the path of a socket has at most %d.", s, len(s), longestSocket)
	case !path.IsAbs(s) || strings.HasSuffix(s, "/") || strings.ContainsFunc(s, unicode.IsControl):
		return "", fmt.Sprintf("%q is not the absolute path of a socket, such as %q. Use \"\" to disable the socket.", s, DefaultSocket)
	}
	return path.Clean(s), ""
}

func dataDir(s string) (string, string) {
	if !path.IsAbs(s) || strings.ContainsFunc(s, unicode.IsControl) {
		return "", fmt.Sprintf("%q is not the absolute path of a directory, such as \"/var/lib/consul-vip\".", s)
	}
	return path.Clean(s), ""
}

func filename(s string) (string, string) {
	if strings.TrimSpace(s) == "" {
		return "", "The file name is empty. Remove the key to use CONSUL_HTTP_TOKEN or CONSUL_HTTP_TOKEN_FILE."
	}
	return s, ""
}

// agentAddress accepts the addresses that Consul's own client accepts.
func agentAddress(s string) (string, string) {
	complaint := fmt.Sprintf("%q is not the address of a Consul agent, such as 127.0.0.1:8500, https://consul.example.com:8501 or unix:///run/consul.sock.", s)
	scheme, rest, ok := strings.Cut(s, "://")
	if !ok {
		scheme = "http"
		rest = s
	}
	switch scheme {
	case "unix":
		if strings.HasPrefix(rest, "/") {
			return s, ""
		}
	case "http", "https":
		u, err := url.Parse("http://" + rest)
		if err == nil && u.Hostname() != "" && u.User == nil && u.RawQuery == "" && validPort(u.Host, u.Port()) {
			return s, ""
		}
	}
	return "", complaint
}

// validPort reports whether the port is left out or can be dialled. host still contains
// it.
func validPort(host, port string) bool {
	if port == "" {
		return !strings.HasSuffix(host, ":")
	}
	n, err := strconv.ParseUint(port, 10, 16)
	return err == nil && n > 0
}
