package vip

import (
	"fmt"
	"net"
	"slices"

	"github.com/consul-vip/consul-vip/internal/agent/link"
	"github.com/consul-vip/consul-vip/internal/latest"
	"github.com/consul-vip/consul-vip/internal/report/peer"
)

// strangerWatch is a stranger whose answers hold up a takeover. The takeover waits for a whole TTL before it calls that a
// conflict, and an operator should learn the MAC sooner. Nothing is decided by it.
type strangerWatch struct {
	answers link.Listener        // nil unless a proof has been answered for long; owned by the loop
	found   latest.Latest[error] // set by the loop
}

// err names the stranger, or is nil. Any goroutine may call it.
func (w *strangerWatch) err() error {
	err, _ := w.found.Get()
	return err
}

// follow takes the result of a check of the waits, and reports whether err has changed. Only the loop calls it.
func (w *strangerWatch) follow(v *VIP, reason wait, long bool) (changed bool) {
	switch h := v.hold.Load(); {
	case h == nil || reason == "" || v.Owning():
		return w.forget()
	case w.answers == nil && long && reason == waitRelease:
		w.answers = v.listen()
	case w.answers != nil && w.err() == nil:
		select {
		case answer := <-w.answers.Claims():
			if isStranger(v, h, answer.MAC) {
				w.found.Set(fmt.Errorf("another machine answers for the address, with the MAC %s", answer.MAC))
				return true
			}
		default:
		}
	}
	return false
}

// forget stops listening, and reports whether err has changed. Only the loop calls it.
func (w *strangerWatch) forget() (changed bool) {
	if w.answers == nil {
		return false
	}
	w.answers.Close()
	w.answers, changed = nil, w.err() != nil
	w.found.Set(nil)
	return changed
}

// isStranger reports whether a MAC is neither a member's nor a previous owner's.
func isStranger(v *VIP, h *hold, mac net.HardwareAddr) bool {
	for _, b := range h.before {
		if slices.Contains(peer.FormatMACs(peer.DecodeOwner(b.Owner).Station().MACs), mac.String()) {
			return false
		}
	}
	keys, _ := v.env.locks.State()
	return peer.MemberWith(keys, mac) == ""
}
