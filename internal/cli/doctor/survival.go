package doctor

import (
	"slices"
	"strings"

	"github.com/consul-vip/consul-vip/internal/peer"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// survivalFixes are the remedies for the causes that the check "survival" reports.
var survivalFixes = map[kv.Lack]string{
	kv.NoStandby:    "start an agent with the same addresses on another host",
	kv.NoFitStandby: "repair or undrain a standby; consul-vip status says what each lacks",
	kv.NoQuorum:     "start or add servers of Consul, and wait until consul operator raft list-peers shows them as voters",
}

// survival finds the addresses of this host that would not survive the death of their owner's host.
func survival(f *Facts) []Finding {
	var all peer.Survivals
	var fixes []string
	for _, v := range f.Config.VIPs {
		vip := v.Addr().String()
		s := peer.Survival(f.Keys, vip, f.Quorum)
		if _, owner := f.Keys.Owner(vip); s.Cause == kv.Pinned || s.Cause == kv.NoStandby && owner == f.node() {
			continue // the check "pins" or "members" has warned of it
		}
		all.Add(vip, s)
		if fix := survivalFixes[s.Cause]; fix != "" && !slices.Contains(fixes, fix) {
			fixes = append(fixes, fix)
		}
	}
	if down := all.With(kv.WouldBeDown); len(down) > 0 {
		return []Finding{{
			Status: Warning, Found: "no failover would work now for " + down.String(),
			Cost: "if the owner's host dies, clients get no answer", Fix: strings.Join(fixes, "; also "),
		}}
	}
	if unknown := all.With(kv.MaySurvive); len(unknown) > 0 {
		return skipped("it is not known whether a failover would work for %s", unknown)
	}
	var findings []Finding
	if safe := all.With(kv.Survives); len(safe) > 0 {
		findings = ok("%s would survive the death of the owner's host", safe)
	}
	if following := all.With(kv.FollowsService); len(following) > 0 {
		findings = append(findings, ok("no standby is needed for %s", following)...)
	}
	return findings
}
