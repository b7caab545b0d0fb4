package deploy

import (
	"cmp"
	"maps"
	"net/netip"
	"reflect"
	"slices"

	"github.com/hashicorp/nomad/api"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/cli/job"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// unfinished is an update that another run has begun, and that can be reverted. That run may have been killed, or still go on.
type unfinished struct {
	// halfway says that some agent has not got the update. An update that all agents run is never taken back: it may have served for
	// weeks, and to take it back would remove its addresses and protect no host.
	halfway            bool
	unready            bool     // an agent of the update is not ready
	updated, untouched []string // members
	// unchanged are the addresses whose settings and checks the update has left as they were. A host that cannot take one of these,
	// such as a database's replica, could not take it before either.
	unchanged map[string]bool
	instances map[string][]string // as in the survey
}

// unfinishedOf describes the update that leads from the fallback to the current version. An agent counts as updated if it runs a held copy.
func unfinishedOf(s *survey, agents []agent) *unfinished {
	u := &unfinished{unchanged: unchangedAddresses(s.fallback, s.versions.current()), instances: s.instances}
	for _, a := range agents {
		node := a.member(s.keys)
		updated := s.versions.held(a.alloc.JobVersion)
		u.halfway = u.halfway || !updated
		switch {
		case updated && (!a.ready() || node == ""):
			u.unready = true
		case updated:
			u.updated = append(u.updated, node)
		case node != "":
			u.untouched = append(u.untouched, node)
		}
	}
	return u
}

// unchangedAddresses returns the addresses of the vip blocks that have the same settings and checks in two jobs. It returns none if
// any check may now behave differently: with other variables, another program, or less CPU or memory.
func unchangedAddresses(before, after *api.Job) map[string]bool {
	a := configOf(before)
	b := configOf(after)
	if a == nil || b == nil || !runsAsWell(job.InputsOf(before).Options, job.InputsOf(after).Options) {
		return nil
	}
	checks := func(cfg *config.Config, v config.VIP) map[string]config.Check {
		byName := map[string]config.Check{}
		for _, c := range cfg.Checks {
			if slices.Contains(v.Require, c.Name) {
				byName[c.Name] = c
			}
		}
		return byName
	}
	earlier := map[netip.Addr]config.VIP{}
	for _, v := range a.VIPs {
		earlier[v.Addr()] = v
	}
	unchanged := map[string]bool{}
	for _, v := range b.VIPs {
		if reflect.DeepEqual(earlier[v.Addr()], v) && reflect.DeepEqual(checks(a, v), checks(b, v)) {
			unchanged[v.Addr().String()] = true
		}
	}
	return unchanged
}

// runsAsWell reports whether a job gives the agent the same program and variables as before, and at least the same reservations. An
// added address may raise those.
func runsAsWell(before, after job.Options) bool {
	return before.Binary == after.Binary && before.Image == after.Image && before.Version == after.Version &&
		maps.Equal(before.Env, after.Env) && after.CPU >= before.CPU && after.Memory >= before.Memory
}

// harms reports whether the update has left an agent unready, or may have harmed an address that cfg still has. Only then is it taken
// back, because that removes the addresses that it has added, and undoes its repairs.
//
// The member keys from before that update are gone, so each updated host is compared with the untouched hosts. That comparison misses
// an address that only one host can take, such as that of a database's primary. So it also counts as harm if an address has no fit
// owner and an updated host held it last.
func (u *unfinished) harms(cfg *config.Config, keys *kv.State) bool {
	return u.unready || slices.ContainsFunc(keys.Names(), func(name string) bool {
		lacks := func(node string) bool {
			_, contends := keys.Members[node].VIPs[name]
			return !contends || keys.Members[node].IsUnfit(name)
		}
		harmed := func(node string) bool { // a database's replica answers with 503, and is meant to lack the address
			return lacks(node) && keys.UnfitMeans(name, node).DeclinedBy != kv.ByHTTP && keys.IneligibleMeans(name, node).DeclinedBy != kv.ByHTTP
		}
		untouched := u.candidates(keys, name, u.untouched)
		othersCan := len(untouched) > 0 && !slices.ContainsFunc(untouched, lacks)
		worse := othersCan && slices.ContainsFunc(u.candidates(keys, name, u.updated), harmed) && !u.unchanged[name]
		return (worse || u.strands(keys, name)) && stays(cfg, keys, name)
	})
}

// candidates filters a list of members by whether they are meant to take an address. For an address of a pool, that is true only of
// the hosts on which its service is healthy, because a team may stop or move the service at any time.
func (u *unfinished) candidates(keys *kv.State, name string, members []string) []string {
	nodes, pooled := u.instances[name]
	if !pooled {
		return members
	}
	return slices.DeleteFunc(slices.Clone(members), func(member string) bool {
		return !slices.Contains(nodes, cmp.Or(keys.Members[member].Agent.Node, member))
	})
}

// strands reports whether an address has no fit owner, and an updated host was the last to hold it and is still meant to take it. u
// may be nil.
func (u *unfinished) strands(keys *kv.State, name string) bool {
	return u != nil && !hasFitOwner(keys, name) && slices.Contains(u.candidates(keys, name, u.updated), keys.Locks[name].Record.Node)
}
