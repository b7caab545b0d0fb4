//go:build linux

package cli

import (
	"fmt"
	"maps"
	"slices"

	"github.com/consul-vip/consul-vip/internal/cli/verdict"
	"github.com/consul-vip/consul-vip/internal/report/status"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// reloadVerdict is one look at a host after a reload.
type reloadVerdict struct {
	faults []error // what is worse than before, each as a sentence
	final  bool    // a later look would find the same
}

// judgeReload compares what a host could do before a reload with what it can do now. added are the addresses that the reload has
// added.
//
// Most faults may be temporary, as while the agent opens another interface. Three faults are final as soon as the checks have decided:
// a failed check, a hook that cannot run, and another machine that still answers for an added address. An address may be down in these
// cases, so the operator should be able to restore the file quickly.
func judgeReload(before, now status.Standing, added []string) reloadVerdict {
	var faults []error
	var proven, waits bool
	stays := addressesOf(now.Member)
	pooled := pooledAddresses(before.Member)
	for _, l := range verdict.Losses(before.Member, now.Member) {
		// An address that does not stay has gone with -remove, or with its service. If the files have only now left an address to
		// a pool, they are the cause of its loss whatever the reason says.
		if stays[l.Address] && (!pooled[l.Address] || !blamesPoolService(now.Member, l.Why)) {
			faults = append(faults, fmt.Errorf("this host %w", l))
			proven = proven || now.Member.Meanings[l.Why].Kind == kv.NotPassing
		}
	}
	for _, name := range slices.Sorted(maps.Keys(now.Member.BrokenHooks)) {
		if why := now.BrokenHooks[name]; why != before.BrokenHooks[name] {
			faults = append(faults, fmt.Errorf("this host %w", verdict.BrokenHook{Name: name, Why: why}))
			proven = true
		}
	}
	for _, name := range added {
		a, awaited := now.Awaited[name]
		waits = waits || awaited
		if a.Stranger != "" {
			faults = append(faults, fmt.Errorf("a machine that is no member has %s, with the MAC %s", name, a.Stranger))
			proven = proven || a.Blocks
		}
	}
	decided := true
	for _, name := range now.Undecided {
		if !slices.Contains(before.Undecided, name) { // an owner seems fit until then
			faults = append(faults, fmt.Errorf("check %s has no result", name))
			decided = false
		}
	}
	return reloadVerdict{faults, decided && (proven || faults == nil && !waits && !now.Ending)}
}

// blamesPoolService reports whether a member's reason is that the service which has an address from a pool is unhealthy or has left.
// That is up to the service's team, and can happen during any reload.
func blamesPoolService(m kv.Member, why string) bool {
	means := m.Meanings[why]
	return (means.Kind == kv.NotPassing || means.Kind == kv.NoResult) && means.Check == "" || why == kv.ErrServiceLeft.Error()
}

// addressesOf returns the addresses that a member holds or asks for.
func addressesOf(m kv.Member) map[string]bool {
	names := map[string]bool{}
	for name := range m.VIPs {
		names[name] = true
	}
	for name := range m.Reasons().Ineligible {
		names[name] = true
	}
	return names
}

// pooledAddresses returns the addresses that a member wants for services.
func pooledAddresses(m kv.Member) map[string]bool {
	pooled := map[string]bool{}
	for _, names := range m.Services {
		for _, name := range names {
			pooled[name] = true
		}
	}
	return pooled
}

// newlyGranted returns the addresses that a member wants for services now, and did not want before, except those in told.
func newlyGranted(before, now kv.Member, told []string) []string {
	known := addressesOf(before)
	for _, name := range told {
		known[name] = true
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(pooledAddresses(now))), func(name string) bool { return known[name] })
}
