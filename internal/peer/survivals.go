package peer

import (
	"fmt"
	"slices"

	"github.com/consul-vip/consul-vip/internal/lib/printable"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// Survivals groups addresses by their [Survival], so that a report about thousands names each reason once.
type Survivals []SurvivalOf

// SurvivalOf is the survival that some addresses have in common.
type SurvivalOf struct {
	kv.Survival
	VIPs []string
}

// Add adds an address.
func (all *Survivals) Add(vip string, s kv.Survival) {
	i := slices.IndexFunc(*all, func(of SurvivalOf) bool { return of.Survival == s })
	if i < 0 {
		i = len(*all)
		*all = append(*all, SurvivalOf{Survival: s})
	}
	(*all)[i].VIPs = append((*all)[i].VIPs, vip)
}

// With returns the groups that have a verdict.
func (all Survivals) With(verdict kv.Verdict) Survivals {
	return slices.DeleteFunc(slices.Clone(all), func(of SurvivalOf) bool { return of.Verdict != verdict })
}

// String names the first few addresses and reasons: "10.0.0.1, 10.0.0.2 (it is pinned)".
func (all Survivals) String() string { return printable.List(all, printable.Few) }

// String names the first few addresses, and the reason if there is one.
func (of SurvivalOf) String() string {
	vips := printable.List(of.VIPs, printable.Few)
	if of.Reason == "" {
		return vips
	}
	return fmt.Sprintf("%s (%s)", vips, of.Reason)
}
