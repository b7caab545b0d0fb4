package vip

import (
	"fmt"
	"net"
	"slices"

	"github.com/consul-vip/consul-vip/internal/agent/link"
	"github.com/consul-vip/consul-vip/internal/latest"
	"github.com/consul-vip/consul-vip/internal/report/peer"
)

// obstacle is a stranger whose answers hold up a takeover. The takeover waits for a whole TTL before it calls that a
// conflict, and an operator should learn the MAC sooner. Nothing is decided by it.
type obstacle struct {
	answers link.Listener        // nil unless a proof has been answered for long; owned by the loop
	found   latest.Latest[error] // set by the loop
}

// err names the stranger, or is nil. Any goroutine may call it.
func (o *obstacle) err() error {
	err, _ := o.found.Get()
	return err
}

// follow takes the result of a check of the waits, and reports whether err has changed. Only the loop calls it.
func (o *obstacle) follow(v *VIP, reason wait, long bool) (changed bool) {
	switch t := v.tenure.Load(); {
	case t == nil || reason == "" || v.Owning():
		return o.forget()
	case o.answers == nil && long && reason == waitRelease:
		o.answers = v.listen()
	case o.answers != nil && o.err() == nil:
		select {
		case answer := <-o.answers.Claims():
			if isStranger(v, t, answer.MAC) {
				o.found.Set(fmt.Errorf("another machine answers for the address, with the MAC %s", answer.MAC))
				return true
			}
		default:
		}
	}
	return false
}

// forget stops listening, and reports whether err has changed. Only the loop calls it.
func (o *obstacle) forget() (changed bool) {
	if o.answers == nil {
		return false
	}
	o.answers.Close()
	o.answers, changed = nil, o.err() != nil
	o.found.Set(nil)
	return changed
}

// isStranger reports whether a MAC is neither a member's nor a previous owner's.
func isStranger(v *VIP, t *tenure, mac net.HardwareAddr) bool {
	for _, b := range t.before {
		if slices.Contains(peer.FormatMACs(peer.DecodeOwner(b.Owner).Station().MACs), mac.String()) {
			return false
		}
	}
	keys, _ := v.env.locks.State()
	return peer.MemberWith(keys, mac) == ""
}
