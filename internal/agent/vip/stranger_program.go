package vip

import (
	"errors"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/internal/agent/link"
	"github.com/consul-vip/consul-vip/internal/peer"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// errOtherProgram ends a proof in which another program answers, such as keepalived.
var errOtherProgram = errors.New("another program has bound the address on a member")

// programReported reports whether a member says that another program has bound the address on its host.
func (s *segment) programReported() bool {
	keys, _ := s.locks.State()
	return len(peer.OtherPrograms(keys, s.config().Addr().String())) > 0
}

// programWatch ends a proof that waits for another program on a member's host. Such an address has no lifetime, so there is no
// TTL to wait for. And the proof would bind the moment that the program stops, just before keepalived's next host does.
type programWatch struct {
	segment *segment
	before  []kv.Before   // the previous owners, whose answers do not end the proof
	answers link.Listener // nil until a member reports such a program
}

// check returns errOtherProgram with an *announcer.InUseError if the program has answered, and otherwise nil. Call it after each
// round. Under max_arp_rate the proof goes on, because nobody would ask the program during a back-off.
func (p *programWatch) check(w announcer.ProofWait) error {
	if w != announcer.WaitsForRelease || p.segment.capped || !p.segment.programReported() {
		return nil
	}
	if p.answers == nil {
		p.answers = p.segment.listen()
	}
	select {
	case answer := <-p.answers.Claims():
		if p.segment.isStranger(answer.MAC, p.before) { // also true for VRRP's virtual MAC, which no member publishes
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
