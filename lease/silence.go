package lease

import (
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/lease/state"
)

// silence is what is left in doubt after a takeover from owners that did not answer.
type silence struct {
	owners []state.Before
	until  time.Duration // when their kernels remove the address, on the Keeper's clock
}

// Silent says that of these owners before, no more is known than that they did not answer: their
// kernels may have the address for the time given. If the lock leaves meanwhile, its record names them.
// Call it before [Held.Bound].
func (h *Held) Silent(owners []state.Before, lasts time.Duration) {
	others := slices.DeleteFunc(slices.Clone(owners), func(b state.Before) bool { return b.Node == h.keeper.node })
	until := h.keeper.now() + lasts
	h.mu.Lock()
	defer h.mu.Unlock()
	h.silence = silence{others, until}
}

// stillSilent returns those that may have the address although this node has bound it.
func (h *Held) stillSilent() []state.Before {
	now := h.keeper.now()
	h.mu.Lock()
	defer h.mu.Unlock()
	if now >= h.silence.until || len(h.silence.owners) == 0 {
		return nil
	}
	return h.silence.owners
}

// stillBefore returns those of them that the next owner has to ask if the address is unbound before
// the lock leaves: nobody announces it then to one that is back. Somebody unknown is left out, because
// there is one before every first owner.
func (h *Held) stillBefore() (before []state.Before) {
	for _, b := range h.stillSilent() {
		if b.Node != "" {
			before = append(before, b)
		}
	}
	return before
}
