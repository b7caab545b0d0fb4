package keepalived

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/config"
)

// instance is a vrrp_instance.
type instance struct {
	*directive
	iface     string
	priority  int                   // as in keepalived: the highest is preferred; 0 until it is known
	master    bool                  // it begins as the master
	nopreempt *directive            // nil: a preferred host takes the addresses back
	delay     time.Duration         // of preempting; 0: the default
	refresh   time.Duration         // of announcements; 0: the default
	addresses []*directive          // of virtual_ipaddress
	tracks    []track               // what must work
	notify    map[string]*directive // notify_master and others
	section   section               // what becomes of it
}

const (
	defaultPriority = 100 // of keepalived, except that a master without a priority has the highest one
	highestPriority = 255
)

// instance reads a vrrp_instance.
func (c *converter) instance(d *directive) (*instance, error) {
	i := &instance{directive: d, refresh: c.refresh, notify: map[string]*directive{}}
	for _, s := range d.block {
		if err := i.setting(s); err != nil {
			return nil, fmt.Errorf("line %d: %w", s.line, err)
		}
	}
	switch {
	case i.priority != 0:
	case i.master:
		i.priority = highestPriority
	default:
		i.priority = defaultPriority
	}
	if i.nopreempt != nil && i.master {
		i.note("line %d, nopreempt: keepalived ignores this with state MASTER. Here the owner keeps the address.", i.nopreempt.line)
	}
	return i, nil
}

// setting reads a directive of a vrrp_instance.
func (i *instance) setting(s *directive) (err error) {
	switch s.keyword() {
	case "interface":
		i.iface, err = interfaceName(s.argument())
	case "priority":
		i.priority, err = number(s, 1, highestPriority)
	case "nopreempt":
		i.nopreempt = s
	case "preempt": // the default
	case "preempt_delay":
		i.delay, err = seconds(s, time.Second)
	case "garp_master_refresh":
		i.refresh, err = refresh(s)
	case "virtual_ipaddress", "virtual_ipaddress_excluded":
		i.addresses = append(i.addresses, s.block...)
	case "track_script", "track_process", "track_interface":
		i.tracks = append(i.tracks, tracksOf(s)...)
	case "notify", "notify_master", "notify_backup", "notify_fault", "notify_stop":
		keepFirst(i.notify, s, i.note)
	case "state":
		i.master = s.argument() == "MASTER"
		i.note("%s", leftOut(s))
	default:
		i.note("%s", leftOut(s))
	}
	return err
}

func (i *instance) note(format string, args ...any) {
	i.section.notes = append(i.section.notes, fmt.Sprintf(format, args...))
}

// served returns the addresses that consul-vip serves.
func (i *instance) served() (addrs []netip.Addr) {
	for _, v := range i.section.vips {
		addrs = append(addrs, v.Addr())
	}
	return addrs
}

// vips converts the addresses of an instance.
func (c *converter) vips(i *instance) error {
	i.section.title = fmt.Sprintf("%s, line %d", i, i.line)
	c.out.sections = append(c.out.sections, &i.section)
	checks, err := c.require(i)
	if err != nil {
		return err
	}
	for _, d := range i.addresses {
		if !isAddress(d.keyword()) {
			return fmt.Errorf("line %d: %q is not an IP address", d.line, d.keyword())
		}
		prefix, err := config.ParseAddress(d.keyword())
		if err != nil {
			i.note("line %d is left out: %v", d.line, err)
			continue
		}
		if before := c.out.vip(prefix.Addr()); before != nil {
			i.note("line %d is left out: %s is there already, from line %d.", d.line, prefix.Addr(), before.line)
			continue
		}
		v, err := i.vip(d, prefix)
		if err != nil {
			return fmt.Errorf("line %d: %w", d.line, err)
		}
		v.Require, v.WhenNoneFit = checks.names, checks.whenNoneFit
		i.section.vips = append(i.section.vips, v)
	}
	return nil
}

// links are the interfaces that the addresses are on.
func (i *instance) links() (links []track) {
	for _, d := range i.addresses {
		name := i.iface
		if at := device(d.words); at >= 0 {
			name = d.words[at]
		}
		if name != "" && !slices.ContainsFunc(links, func(t track) bool { return t.name == name }) {
			links = append(links, track{kind: "track_interface", name: name, line: d.line})
		}
	}
	return links
}

// device returns where the options of an address name its interface, after "dev"; -1: they do not.
func device(options []string) int {
	if at := slices.Index(options, "dev") + 1; at > 0 && at < len(options) {
		return at
	}
	return -1
}

// vip converts a line of virtual_ipaddress, which has a prefix.
func (i *instance) vip(d *directive, prefix netip.Prefix) (*vip, error) {
	options := slices.Clone(d.words[1:])
	v := &vip{line: d.line, theirs: i.priority, VIP: config.VIP{Prefix: prefix, Interface: i.iface, Priority: highestPriority - i.priority}}
	if at := device(options); at >= 0 {
		name, err := interfaceName(options[at])
		if err != nil {
			return nil, err
		}
		v.Interface = name
		options = slices.Delete(options, at-1, at+1)
	}
	if len(options) > 0 {
		i.note("line %d, %s: an address has no options.", d.line, strings.Join(options, " "))
	}
	v.Announce.Interval = i.refresh
	v.preempt = i.nopreempt == nil
	if v.preempt {
		v.PreemptDelay = i.delay
	}
	return v, nil
}
