package keepalived

import (
	"fmt"
	"slices"

	"github.com/consul-vip/consul-vip/config"
)

// syncGroup is a vrrp_sync_group.
type syncGroup struct {
	*directive
	comment
	list    *directive // the block group, or nil
	weights bool       // sync_group_tracking_weight
	tracks  []track
	notify  notifiers
}

// syncGroup reads a vrrp_sync_group.
func (c *converter) syncGroup(block *directive) *syncGroup {
	g := &syncGroup{directive: block, comment: titled(block), notify: notifiers{}}
	for _, d := range g.inPlace(block.keyword(), block.block) {
		switch keyword := d.keyword(); {
		case keyword == "group" && g.list == nil:
			g.list = d
		case keyword == "group":
			g.warn(d, onlyFirst)
		case keyword == "sync_group_tracking_weight", keyword == "global_tracking":
			g.weights = true
		case tracked[keyword] != "":
			g.tracks = append(g.tracks, c.tracks(&g.comment, d)...)
		case isNotify(keyword):
			g.notify.add(&g.comment, d)
		default:
			g.leaveOut(d)
		}
	}
	return g
}

// join adds the listed instances to the group, and reports whether there is one.
func (g *syncGroup) join(instances map[string]*instance) (joined bool) {
	if g.list == nil {
		return false
	}
	for _, entry := range g.list.block {
		valid := true
		for _, name := range entry.words {
			if i := instances[name]; i != nil && i.sync == nil {
				i.sync = g
				joined = true
			} else {
				valid = false
			}
		}
		if !valid {
			g.warn(entry, "keepalived ignores a member that is no vrrp_instance or is already in a group, so it is left out")
		}
	}
	return joined
}

// unit is a set of addresses that move together: a sync group, or an instance outside all groups.
type unit struct {
	sync    *syncGroup // or nil
	members []*instance

	group    string // the name of its group block, or "" for a single vip block
	election election
	check    config.HostCheck // zero for the default
	requirement
}

// units returns the units in the order of their first instances.
func (c *converter) units() (units []*unit) {
	byName := map[string]*instance{}
	for _, i := range c.instances {
		byName[i.argument()] = i
	}
	for _, g := range c.groups {
		if !g.join(byName) {
			c.out.top.warn(g.directive, "keepalived ignores a group without members, so it is left out")
		}
	}
	bySync := map[*syncGroup]*unit{}
	for _, i := range c.instances {
		u := bySync[i.sync]
		if u == nil || i.sync == nil {
			u = &unit{sync: i.sync}
			units = append(units, u)
			bySync[i.sync] = u
		}
		u.members = append(u.members, i)
	}
	return units
}

// unit converts the placement, the checks and the scripts of a unit.
func (c *converter) unit(u *unit) (err error) {
	at := slices.IndexFunc(u.members, func(i *instance) bool { return len(i.vips) > 0 })
	if at < 0 {
		for _, i := range u.members {
			c.out.top.warn(i.directive, "it is left out, because it has no address that consul-vip can serve; %s", scriptsOnlyAdvice)
			c.out.top.notes = append(c.out.top.notes, i.notes...)
		}
		return nil
	}
	first := u.members[at]
	addresses := 0
	for _, i := range u.members {
		addresses += len(i.vips)
		if addresses > maxGroup {
			return i.at.wrap(fmt.Errorf("the group exceeds the limit of %d addresses", maxGroup))
		}
		i.resolve(c.strict)
	}
	u.election = first.election
	u.check = u.hostCheck(c.version)
	for _, i := range u.members {
		if !i.sameAs(u.election) {
			i.warn(i.directive, "a group has one priority and one setting for preemption, and takes those of the instance in %s", first.at)
		}
	}
	switch {
	case u.sync != nil:
		u.group = c.groupNames.unique(u.sync.argument())
	case len(first.vips) > 1:
		u.group = c.groupNames.unique(first.argument())
	}
	u.requirement, err = c.require(u)
	if err != nil {
		return err
	}
	c.out.units = append(c.out.units, u)
	c.hooks(u)
	return nil
}
