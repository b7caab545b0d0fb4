package config

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
)

// AddressTag begins the tag by which a service asks for an address of a pool.
const AddressTag = "consul-vip.address="

var (
	errMisspeltTag  = errors.New("the tag must begin with exactly " + AddressTag)
	errMalformedTag = errors.New("not a tag such as " + AddressTag + "10.77.0.100; each address needs its own, without a prefix length")
)

// ParseTag returns the address that a tag asks for. A prefix length would add a route to the host.
func ParseTag(tag string) (netip.Addr, error) {
	value, ok := strings.CutPrefix(strings.TrimSpace(tag), AddressTag)
	if !ok {
		return netip.Addr{}, errMisspeltTag
	}
	addr, err := netip.ParseAddr(strings.TrimSpace(value))
	if err != nil || addr.Zone() != "" {
		return netip.Addr{}, errMalformedTag
	}
	if _, err := ParseAddress(addr.String()); err != nil {
		return netip.Addr{}, fmt.Errorf("%s is not a unicast address that a host may have", addr)
	}
	return addr, nil
}
