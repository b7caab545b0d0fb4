package discovery

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"strings"

	"github.com/consul-vip/consul-vip/config"
)

const (
	// AddressTag begins the tag by which a service asks for an address.
	AddressTag = namespace + ".address="
	namespace  = "consul-vip"
)

var (
	errMalformed = errors.New("not a tag such as " + AddressTag + "10.77.0.100; each address needs its own, without a prefix length")
	errName      = errors.New("the service's name must have at most 100 letters, digits, dots, dashes and underscores")

	// serviceName keeps the names short that go into records, member keys and labels.
	serviceName = regexp.MustCompile(`^[A-Za-z0-9._-]{1,100}$`)
)

// meant reports whether a tag is meant for this program. That includes misspelt ones, so that they are shown.
func meant(tag string) bool {
	tag = strings.TrimSpace(tag)
	if len(tag) <= len(namespace) || !strings.ContainsAny(tag[len(namespace):][:1], ".=:") {
		return false
	}
	return strings.EqualFold(strings.Replace(tag[:len(namespace)], "_", "-", 1), namespace)
}

// parseTag returns the address that a tag asks for. A prefix length would add a route to the host.
func parseTag(tag string) (netip.Addr, error) {
	value, ok := strings.CutPrefix(strings.TrimSpace(tag), AddressTag)
	addr, err := netip.ParseAddr(strings.TrimSpace(value))
	if !ok || err != nil || addr.Zone() != "" {
		return netip.Addr{}, errMalformed
	}
	if _, err := config.ParseAddress(addr.String()); err != nil {
		return netip.Addr{}, fmt.Errorf("%s is not a unicast address that a host may have", addr)
	}
	return addr, nil
}
