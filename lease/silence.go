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

// stillSilent returns the hosts that may have the address although this node has bound it, and
// for how much longer.
func (h *Held) stillSilent() (state.PreviousOwners, time.Duration) {
	now := h.keeper.now()
	h.mu.Lock()
	defer h.mu.Unlock()
	if now >= h.silentUntil {
		return state.PreviousOwners{}, 0
	}
	return h.silent, h.silentUntil - now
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
// every first owner and would cost each address a write. Whoever finds a held record probes all hosts anyway.
func (h *Held) knownSilent() []state.Before { return h.previousOwners().Without("").Silent }
