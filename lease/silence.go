package lease

import (
	"time"

	"github.com/consul-vip/consul-vip/lease/state"
)

// Silent reports previous owners that did not answer, so that their kernels may have the address
// for the time given. Until then the lock's records name them. Call it before [Held.Bound].
func (h *Held) Silent(owners []state.Before, lasts time.Duration) {
	until := h.keeper.now() + lasts
	h.mu.Lock()
	defer h.mu.Unlock()
	h.silent, h.silentUntil = state.PreviousOwners{Silent: owners}.Without(h.keeper.Node()), until
}

// maxKeepers limits the silent owners that a record names beyond their lifetime: a host may be gone for ever.
const maxKeepers = 4

// stillSilent returns the hosts that may have the address although this node has bound it, and
// how much longer their lifetime lasts. One that may keep the address counts until it has rejoined.
func (h *Held) stillSilent() (state.PreviousOwners, time.Duration) {
	now := h.keeper.now()
	v, _ := h.keeper.latest.Get()
	h.mu.Lock()
	defer h.mu.Unlock()
	if now < h.silentUntil {
		return h.silent, h.silentUntil - now
	}
	var keepers []state.Before
	for _, b := range h.silent.Silent {
		if b.Keep != "" && len(keepers) < maxKeepers && !h.rejoined(v.State, b.Node) {
			b.Lapsed = true
			keepers = append(keepers, b)
		}
	}
	h.silent = state.PreviousOwners{Silent: keepers}
	return h.silent, 0
}

// rejoined reports whether a node has written its member key since this hold began. It then knows that the lock
// is another's.
func (h *Held) rejoined(v *state.State, node string) bool {
	if v == nil {
		return false
	}
	member := v.Unheard(node)
	return member != nil && member.Member > h.began
}

// StillSilent returns those of the owners given to [Held.Silent] that may still have the address.
func (h *Held) StillSilent() []state.Before {
	silent, _ := h.stillSilent()
	return silent.Silent
}

// previousOwners returns the other hosts that may have the address now.
func (h *Held) previousOwners() state.PreviousOwners {
	if !h.isBound() {
		return h.Previous.PreviousOwners()
	}
	silent, _ := h.stillSilent()
	return silent
}

// knownSilent returns the silent owners that the held record names. It leaves out an unknown host, which precedes
// every first owner and would cost each address a write. The owner that finds a held record probes all hosts anyway.
func (h *Held) knownSilent() []state.Before { return h.previousOwners().Without("").Silent }
