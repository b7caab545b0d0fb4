package drift

import (
	"net/netip"
	"strings"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// MayPreempt reports whether a member has preempt for an address, or has too many exceptions to tell.
func MayPreempt(keys *kv.State, node, vip string) bool {
	d := keys.Members[node].Description
	key := "preempt"
	block := vip
	if addr, err := netip.ParseAddr(vip); err == nil && keys.Service(vip) != "" {
		for _, p := range d.Pools.Defined {
			if p.Contains(addr) {
				key = poolScope + "preempt"
				block = p.Name
			}
		}
	}
	return mayBeTrue(d.Settings[key], block)
}

// mayBeTrue reads the value of one block from the [summary] of a key that is true or false.
func mayBeTrue(summary, block string) bool {
	usual, others, _ := strings.Cut(summary, exceptions)
	if strings.Contains(others+",", " for "+block+",") {
		return usual == "false"
	}
	return usual == "true" || len(others) > maxValue // clip may have cut the block off
}
