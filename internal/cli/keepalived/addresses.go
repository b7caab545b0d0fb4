package keepalived

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/lib/setting"
)

// address is an entry of virtual_ipaddress or virtual_ipaddress_excluded.
type address struct {
	*directive
	advertised bool // it is in virtual_ipaddress
}

// vip is an address that consul-vip serves.
type vip struct {
	*directive
	prefix  netip.Prefix
	iface   string
	noTrack bool
}

// vips converts the addresses of an instance.
func (c *converter) vips(i *instance) error {
	family := 0 // the bits of the first advertised address
	for _, a := range i.addresses {
		host, _, _ := strings.Cut(a.keyword(), "/")
		addr, err := netip.ParseAddr(host)
		if err != nil {
			i.warn(a.directive, "keepalived skips this line, so it is left out (%v)", setting.NotAnAddress(a.keyword()))
			continue
		}
		if a.advertised && family == 0 {
			family = addr.BitLen()
		}
		prefix, unusable := config.ParseAddress(host + i.prefixLength(a.directive, addr))
		first, duplicate := c.served[addr]
		switch {
		case a.advertised && addr.BitLen() != family:
			i.warn(a.directive, "keepalived ignores an address of the other family here, so it is left out")
		case unusable != nil:
			i.warn(a.directive, "it is left out: %s", strings.TrimSuffix(unusable.Error(), "."))
		case duplicate && addr.Is6() && addr.IsLinkLocalUnicast():
			i.warn(a.directive, "it is left out, because %s has the same address, and one prefix in Consul has one lock for it. "+
				"Give this link another address, or import the instance for a second agent with its own prefix, service, socket and data_dir", first)
		case duplicate:
			i.warn(a.directive, "it is left out, because %s has the same address", first)
		default:
			c.served[addr] = a.at
			if err := i.addVIP(a.directive, prefix); err != nil {
				return a.at.wrap(err)
			}
		}
	}
	return nil
}

// addVIP adds an address with its options.
func (i *instance) addVIP(d *directive, prefix netip.Prefix) (err error) {
	v := vip{directive: d, prefix: prefix, iface: i.iface, noTrack: slices.Contains(d.words, "no_track")}
	others := false
	for options := d.words[1:]; len(options) > 0; options = options[1:] {
		switch {
		case len(options) > 1 && options[0] == "dev":
			options = options[1:]
			v.iface, err = interfaceName(options[0])
			if err != nil {
				return err
			}
		case len(options) > 1 && options[0] == "scope" && options[1] == scope(prefix.Addr()):
			options = options[1:]
		case len(options) > 1 && options[0] == "preferred_lft" && options[1] == "0" && prefix.Addr().Is6():
			options = options[1:] // the agent binds every IPv6 address that way
		default:
			others = true
		}
	}
	if others {
		i.warn(d, "all that follows the address is left out, except dev: an address has no label and no other options")
	}
	switch {
	case v.iface == "lo":
		i.warn(d, "the agent does not start with an address on lo, because it announces addresses on Ethernet. Set interface to the one "+
			"through which clients reach the address, or set bind = false and let hooks add it to lo")
	case v.iface == "" && prefix.Addr().IsLinkLocalUnicast():
		return fmt.Errorf("%s is a link-local address, so it needs an interface in its vrrp_instance, or dev", prefix.Addr())
	}
	i.vips = append(i.vips, v)
	return nil
}

// scope returns the scope that the kernel gives an address when the agent binds it.
func scope(addr netip.Addr) string {
	if addr.Is6() && addr.IsLinkLocalUnicast() {
		return "link"
	}
	return "global"
}

func (i *instance) hasPrefixLength() bool {
	return slices.ContainsFunc(i.vips, func(v vip) bool { return !v.prefix.IsSingleIP() })
}

// prefixLength returns the prefix length of an entry as keepalived reads it, with its slash, or "" if there is none.
func (c *comment) prefixLength(d *directive, addr netip.Addr) string {
	_, written, found := strings.Cut(d.keyword(), "/")
	if !found {
		return ""
	}
	length := leadingInteger(written)
	if length < 0 || length > addr.BitLen() {
		length = addr.BitLen()
	}
	read := strconv.Itoa(length)
	switch ones, bits := net.IPMask(net.ParseIP(written).To4()).Size(); {
	case bits != 0:
		c.warn(d, "keepalived knows no netmasks, so it is read as /%s. For this netmask, write /%d", read, ones)
	case written != read:
		c.warn(d, "the prefix length is read as /%s, as keepalived does", read)
	}
	return "/" + read
}
