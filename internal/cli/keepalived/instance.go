package keepalived

import (
	"fmt"
	"slices"
	"time"
)

// instance is a vrrp_instance.
type instance struct {
	*directive
	comment
	election
	settings  map[string]*directive // the last directive with each keyword
	iface     string
	refresh   time.Duration // between announcements; 0 for the default
	adverts   adverts
	addresses []address
	vips      []vip // the addresses that consul-vip serves
	tracks    []track
	notify    notifiers
	sync      *syncGroup // or nil
}

// scriptsOnlyAdvice is the advice for an instance that only runs scripts.
const scriptsOnlyAdvice = "to run scripts on one host at a time, write a vip block with bind = false, and hooks"

// instance reads a vrrp_instance.
func (c *converter) instance(block *directive) error {
	if len(c.instances) == maxBlocks {
		return block.at.wrap(fmt.Errorf("the configuration exceeds the limit of %d instances", maxBlocks))
	}
	i := &instance{directive: block, comment: titled(block), refresh: c.refresh, adverts: c.adverts, settings: map[string]*directive{}, notify: notifiers{}}
	for _, d := range i.inPlace(block.keyword(), block.block) {
		i.settings[d.keyword()] = d
		if err := c.setting(i, d); err != nil {
			return d.at.wrap(err)
		}
	}
	c.instances = append(c.instances, i)
	return c.vips(i)
}

// setting reads a directive of a vrrp_instance.
func (c *converter) setting(i *instance, d *directive) (err error) {
	switch keyword := d.keyword(); {
	case keyword == "interface":
		i.iface, err = interfaceName(d.argument())
	case keyword == "state":
		i.setState(d)
	case keyword == "priority":
		i.priority = priority(&i.comment, d)
	case keyword == "preempt", keyword == "nopreempt":
		i.nopreempt = keyword == "nopreempt"
	case keyword == "preempt_delay":
		i.delay = i.timer(d, 0, maxDelaySeconds, 0)
	case keyword == "advert_int", keyword == "down_timer_adverts":
		i.adverts.read(&i.comment, d)
	case keyword == "garp_master_refresh":
		i.refresh = refresh(&i.comment, d)
	case keyword == "virtual_ipaddress", keyword == "virtual_ipaddress_excluded":
		for _, entry := range i.entries(d) {
			i.addresses = append(i.addresses, address{entry, keyword == "virtual_ipaddress"})
		}
	case tracked[keyword] != "":
		i.tracks = append(i.tracks, c.tracks(&i.comment, d)...)
	case isNotify(keyword):
		i.notify.add(&i.comment, d)
	default:
		i.leaveOut(d)
	}
	return err
}

// setState reads the initial state, which matters here only for preemption.
func (i *instance) setState(d *directive) {
	switch state := d.argument(); {
	case state == "MASTER":
		i.state = state
	case state != "BACKUP" || i.state == "": // BACKUP does not override MASTER, but an unknown state does
		i.state = "BACKUP"
	}
	i.leaveOut(d)
}

// resolve replaces the election settings by those that keepalived applies.
func (i *instance) resolve(strict bool) {
	if d := i.settings["strict_mode"]; d != nil {
		strict = !slices.Contains([]string{"off", "false", "no"}, d.argument())
	}
	i.strict = strict
	written := i.election
	i.election = written.effective()
	i.explainPreemption("nopreempt", written.nopreempt, i.nopreempt, "remove preempt and preempt_delay on all other hosts")
	i.explainPreemption("preempt_delay", written.delay > 0, i.delay > 0, "set preempt_delay = "+duration(max(i.delay, time.Second))+" on all other hosts too")
}

// explainPreemption notes the conversion of nopreempt or preempt_delay. elsewhere is what the other hosts need.
func (i *instance) explainPreemption(keyword string, written, applies bool, elsewhere string) {
	switch d := i.settings[keyword]; {
	case !written:
	case applies:
		i.warn(d, "keepalived applies it on the host that returns, but consul-vip on the owner. If this is the preferred host, %s. "+
			"Otherwise copy preempt and preempt_delay from the preferred host", elsewhere)
	case i.authenticatesByAH():
		i.warn(d, "it is left out, but keepalived may apply it, because AH overrides state MASTER")
	default:
		i.remark(d, "keepalived ignores it with this state, priority or mode, so it is left out")
	}
}

func (i *instance) authenticatesByAH() bool {
	d := i.settings["authentication"]
	return d != nil && slices.ContainsFunc(d.block, func(d *directive) bool { return d.keyword() == "auth_type" && d.argument() == "AH" })
}
