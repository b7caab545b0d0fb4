package simulation

import (
	"fmt"
	"slices"
	"strings"

	"github.com/consul-vip/consul-vip/config"
)

// An option is a setting or a circumstance that a cluster has or lacks. All are drawn independently, so that in a long
// run every pair of them meets every kind of fault.
type option struct {
	name string
	has  func(*cluster) bool
}

func anyVIP(is func(config.VIP) bool) func(*cluster) bool {
	return func(c *cluster) bool { return slices.ContainsFunc(c.base.VIPs, is) }
}

var options = append([]option{
	{"cap", func(c *cluster) bool { return c.base.MaxARPRate > 0 }},
	{"hooks", func(c *cluster) bool { return len(c.base.Hooks) > 0 }},
	{"no check_ttl", func(c *cluster) bool { return c.base.Consul.CheckTTL == 0 }},
	{"keep", anyVIP(func(v config.VIP) bool { return v.OnOutage.Keeps() })},
	{"failover", func(c *cluster) bool { return len(c.failingOver()) > 0 }},
	{"group", anyVIP(func(v config.VIP) bool { return v.Group != "" })},
	{"pool", anyVIP(func(v config.VIP) bool { return v.Service != "" })},
	{"strict", anyVIP(func(v config.VIP) bool { return v.Takeover == config.TakeoverStrict })},
	{"preempt", anyVIP(func(v config.VIP) bool { return v.PreemptDelay > 0 })},
	{"checks", anyVIP(func(v config.VIP) bool { return len(v.Require) > 0 })},
	{"local check", func(c *cluster) bool { return slices.ContainsFunc(c.base.Checks, isLocal) }},
	{"release if none is fit", anyVIP(func(v config.VIP) bool { return v.WhenNoneFit == config.NoneFitRelease })},
	{"no exit", anyVIP(func(v config.VIP) bool { return v.OnLoss == config.LossContend || v.OnConflict != config.ConflictExit })},
	{"no host check", anyVIP(func(v config.VIP) bool { return v.HostCheck.Misses == 0 })},
	{"IPv6", anyVIP(func(v config.VIP) bool { return v.Addr().Is6() })},
	{"many keys", func(c *cluster) bool { return c.consul.Get(c.keys.Drain(spareHost+"0")) != nil }},
	{"two hosts", func(c *cluster) bool { return len(c.hosts) == 2 }},
	{"routed", func(c *cluster) bool { return c.net.layout.routed }},
	{"remote member", func(c *cluster) bool { return c.net.layout.remote }},
	{"idle agents", func(c *cluster) bool { return c.net.layout.idle > 0 }},
	{"no gateway", func(c *cluster) bool { return c.net.gateway == nil }},
	{"lost frames", func(c *cluster) bool { return c.net.segment.noise > 0 }},
	{"firewalls", func(c *cluster) bool { return c.net.firewalled }},
	{"flooding switch", func(c *cluster) bool { return c.net.segment.suppression == floods }},
	{"switch drops probes", func(c *cluster) bool { return c.net.segment.suppression == dropsProbes }},
	{"source filter", func(c *cluster) bool { return c.net.segment.suppression == filtersSources }},
	{"switch answers probes", func(c *cluster) bool { return c.net.segment.suppression == answersProbes }},
	{"single faults", func(c *cluster) bool { return c.theme == singleFaults }},
}, nuisanceOptions()...)

func nuisanceOptions() (all []option) {
	for _, n := range allNuisances {
		all = append(all, option{string(n), func(c *cluster) bool { return c.nuisances.has(n) }})
	}
	return all
}

// options returns the names of those that the cluster has.
func (c *cluster) options() (names []string) {
	for _, o := range options {
		if o.has(c) {
			names = append(names, o.name)
		}
	}
	return names
}

// meetings are the kinds of faults that each pair of options has met.
type meetings map[[2]string]map[string]bool

// add notes what has met in a cluster.
func (m meetings) add(c *cluster) {
	has := slices.DeleteFunc(slices.Clone(options), func(o option) bool { return !o.has(c) })
	for pair := range pairs(has) {
		if m[pair] == nil {
			m[pair] = map[string]bool{}
		}
		for _, f := range slices.Concat(c.rounds...) {
			m[pair][f.kind.name] = true
		}
	}
}

func pairs(of []option) func(yield func([2]string) bool) {
	return func(yield func([2]string) bool) {
		for i, a := range of {
			for _, b := range of[i+1:] {
				if !yield([2]string{a.name, b.name}) {
					return
				}
			}
		}
	}
}

// mostListed keeps the summary of a short run, which reaches few pairs, on a screen.
const mostListed = 20

// String lists the pairs that have not met every kind of fault.
func (m meetings) String() string {
	var lines []string
	all := 0
	for pair := range pairs(options) {
		all++
		var missed []string
		for _, k := range kinds {
			if !m[pair][k.name] {
				missed = append(missed, k.name)
			}
		}
		if len(missed) > 3 {
			missed = []string{fmt.Sprintf("%d kinds", len(missed))}
		}
		if len(missed) > 0 {
			lines = append(lines, fmt.Sprintf("  %s + %s: %s\n", pair[0], pair[1], strings.Join(missed, ", ")))
		}
	}
	return fmt.Sprintf("%d of %d pairs of options have not met every kind of fault:\n%s", len(lines), all, strings.Join(lines[:min(len(lines), mostListed)], ""))
}
