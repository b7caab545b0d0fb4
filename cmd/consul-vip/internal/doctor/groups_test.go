package doctor

import (
	"testing"

	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

func TestGroups(t *testing.T) {
	in := func(number int, groups map[string][]string) leasestate.Member {
		m := member(number, vip4, vip6)
		m.Groups = groups
		return m
	}
	web, none := map[string][]string{"web": {vip4, vip6}}, map[string][]string{}
	with := func(second string, members ...leasestate.Member) func(*Facts) {
		return func(f *Facts) {
			f.serve(vip4+"/32", vip6+"/128")
			f.Config.VIPs[0].Group, f.Config.VIPs[1].Group = "web", second
			f.join(members...)
		}
	}
	expect(t, "groups", map[string]situation{
		"the same":          {with("web", in(1, web), in(2, web)), OK, "agree on web"},
		"an older member":   {with("web", in(1, web), in(2, nil)), Problem, "h2 runs an older version"},
		"not yet reloaded":  {with("web", in(1, none), in(2, none)), Problem, "and in no group on the running members"},
		"an address is out": {with("", in(2, web)), Problem, "group web (10.77.0.100) in this configuration, and in group web (10.77.0.100, fd77::100)"},
	})
}
