package config

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
)

// Groups returns the addresses of each group among vips, in order of appearance.
func Groups(vips []VIP) map[string][]netip.Addr {
	groups := map[string][]netip.Addr{}
	for i := range vips {
		if v := &vips[i]; v.Group != "" {
			groups[v.Group] = append(groups[v.Group], v.Addr())
		}
	}
	return groups
}

// IsGroupName reports whether s can be the name of a group. No such name is an address, or
// a mistyped one, so a command can accept both in one argument.
func IsGroupName(s string) bool {
	return isSegment(s) && !strings.HasPrefix(s, "-") && strings.Trim(s, "0123456789.") != ""
}

// groups checks all group blocks. Their addresses are checked with the others.
func (c *checker) groups(raw []rawGroup) {
	at := map[string]hcl.Range{}
	for _, r := range raw {
		c.groupName(r.Name, r.NameRange)
		c.again("group", r.Name, r.NameRange, at)
		for _, nested := range r.nested {
			c.report("Nested group", nested, fmt.Sprintf("A group cannot contain a group. Move its vip blocks into %.64q, or the block to the top level.", r.Name))
		}
		if len(r.VIPs) == 0 && len(r.nested) == 0 && !r.skipped && c.complete {
			c.report("Empty group", r.NameRange, `The group has no address. Add a block to it, for example: vip "10.77.0.100" {}`)
		}
		for _, vip := range r.VIPs {
			for _, a := range []*hcl.Attribute{vip.Priority, vip.Preempt, vip.PreemptDelay, vip.Require, vip.WhenNoneFit} {
				if isSet(a) {
					c.report("Misplaced "+a.Name, a.NameRange,
						fmt.Sprintf("The addresses of a group are placed together. Set %s in the group block at %s.", a.Name, position(r.NameRange)))
				}
			}
		}
	}
}

func (c *checker) groupName(name string, at hcl.Range) {
	switch _, err := netip.ParseAddr(strings.Split(name, "/")[0]); {
	case err == nil:
		c.report("Invalid name", at, fmt.Sprintf(`%q is an address. Give the group a name such as "web", and put a vip block for the address into it.`, name))
	case !IsGroupName(name):
		c.report("Invalid name", at, fmt.Sprintf("%q is not a group name. Use letters, digits, dots, dashes and underscores, "+
			"but not only digits and dots, and no dash at the start.", name))
	}
}

// member returns a vip block of the group with the group's keys of placement, and its on_outage as the default.
func (g rawGroup) member(vip rawVIP) rawVIP {
	vip.group = g.Name
	vip.Priority = g.Priority
	vip.Preempt = g.Preempt
	vip.PreemptDelay = g.PreemptDelay
	vip.Require = g.Require
	vip.WhenNoneFit = g.WhenNoneFit
	if !isSet(vip.OnOutage) {
		vip.OnOutage = g.OnOutage
	}
	return vip
}

// groupsOf accepts names of groups, each once. If not all was parsed, a block may have been skipped.
func (c *checker) groupsOf(vips []VIP) func([]string) ([]string, string) {
	known := Groups(vips)
	sorted := slices.Sorted(maps.Keys(known))
	return func(names []string) ([]string, string) {
		if len(names) == 0 {
			return nil, "The list is empty. Remove the key to run the hook for each address."
		}
		for _, name := range names {
			if c.complete && known[name] == nil {
				return nil, fmt.Sprintf("There is no group %q.%s", name, c.spelling.suggest(name, sorted))
			}
		}
		return checkNames(names)
	}
}
