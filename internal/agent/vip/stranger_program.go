package vip

import (
	"errors"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/internal/agent/link"
	"github.com/consul-vip/consul-vip/internal/peer"
)

// errOtherProgram ends a proof in which another program answers, such as keepalived.
var errOtherProgram = errors.New("another program has bound the address on a member")

// programReported reports whether a member says that another program has bound the address on its host.
func (v *VIP) programReported() bool {
	keys, _ := v.env.locks.State()
	return len(peer.OtherPrograms(keys, v.state.vip)) > 0
}

// programWatch ends a proof that waits for another program on a member's host. Such an address has no lifetime, so there is no
// TTL to wait for. And the proof would bind the moment that the program stops, just before keepalived's next host does.
type programWatch struct {
	vip     *VIP
	hold    *hold
	answers link.Listener // nil until a member reports such a program
}

// check returns errOtherProgram with an *announcer.InUseError if the program has answered, and otherwise nil. Call it after each
// round. Under max_arp_rate the proof goes on, because nobody would ask the program during a back-off.
func (p *programWatch) check(w announcer.ProofWait) error {
	if w != announcer.WaitsForRelease || p.vip.segment.capped || !p.vip.programReported() {
		return nil
	}
	if p.answers == nil {
		p.answers = p.vip.listen()
	}
	select {
	case answer := <-p.answers.Claims():
		if isStranger(p.vip, p.hold, answer.MAC) { // also true for VRRP's virtual MAC, which no member publishes
			return errors.Join(errOtherProgram, &announcer.InUseError{Addr: answer.Addr, MAC: answer.MAC})
		}
	default:
	}
	return nil
}

func (p *programWatch) close() {
	if p.answers != nil {
		p.answers.Close()
	}
}
