package vip

import (
	"context"
	"errors"
	"math"
	"net"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/link"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/peer"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

// errReleasedLate ends a proof when the previous owner's released frame arrives after all.
var errReleasedLate = errors.New("the previous owner has released the address")

// prove returns when all previous owners have released the address. A station that answers beyond their
// TTLs is a stranger; so is a known stranger, at its first answer.
func (v *VIP) prove(ctx context.Context, t *tenure, before []leasestate.Before, handover link.Handover) (f freed, o outcome) {
	began := time.Now()
	f.since = began
	proof, err := v.proveBesideKeepers(ctx, t, before, handover)
	provedFor := time.Since(began).Round(10 * time.Microsecond).String()
	var inUse *announcer.InUseError
	switch {
	case ctx.Err() != nil:
		return f, outcome{how: holdEnded}
	case errors.As(err, &inUse):
		o := v.stillContested(t, announcer.Claim{MAC: inUse.MAC})
		v.logConflict(o, "probed_for", provedFor)
		return f, o
	case err != nil:
		return f, v.unproved(err)
	}
	if proof.By != announcer.ProvedByAnswer {
		f.silent, f.unanswered = v.ownersBefore(before), before
	}
	// A held record leaves out an unknown host that was silent for its owner, so there may always be one.
	f.unanswered = leasestate.PreviousOwners{Unproved: f.unanswered, Silent: []leasestate.Before{{}}}.All()
	v.log.Info("no station has the address", "proof", proof.By.String(), "rounds", proof.Rounds, "took", provedFor)
	f.since = proof.Since
	// If the lock was lost unseen, its next holder has waited for the same station, and binds now as well.
	v.waiting.begin(waitConfirmation)
	if t.ConfirmIfBlind(ctx) != nil {
		return f, outcome{how: holdEnded}
	}
	return f, outcome{}
}

// whileProving is a timeout that does not end before the proof.
const whileProving time.Duration = math.MaxInt64

// proveOrAwaitReleased proves that all previous owners have released the address. In a handover it also accepts a
// late released frame, which is the best proof.
func (v *VIP) proveOrAwaitReleased(ctx context.Context, t *tenure, before []leasestate.Before, handover link.Handover) (announcer.Proof, error) {
	if !t.awaitsReleased(before) {
		return v.proveOnce(ctx, t, before)
	}
	proving, released := context.WithCancelCause(ctx)
	heard := make(chan bool, 1)
	go func() {
		ok := handover.AwaitReleased(proving, t.owner.InterfaceMAC(), peer.Nonce(t.previous), whileProving)
		if ok {
			released(errReleasedLate)
		}
		heard <- ok
	}()
	proof, err := v.proveOnce(proving, t, before)
	released(nil)
	if !<-heard || err == nil || ctx.Err() != nil {
		return proof, err
	}
	v.log.Info("the previous owner has released the address", "from", t.previous.From)
	if others := t.others(); len(others) > 0 || t.stranger != nil {
		return v.proveOnce(ctx, t, others)
	}
	return announcer.Proof{Since: time.Now()}, nil // no previous owner is left to probe
}

// proveOnce runs one proof on the wire.
func (v *VIP) proveOnce(ctx context.Context, t *tenure, before []leasestate.Before) (announcer.Proof, error) {
	addr := v.Config().Addr()
	state, _ := v.link.State()
	keys, _ := v.locks.State()
	c := announcer.ProofConfig{
		Addr:      addr,
		Source:    state.Identity.Source(addr),
		Owners:    v.ownersBefore(before),
		Witnesses: state.Witnesses(keys, announcer.Of(addr), ""),
		Timeout:   v.ttlOf(before),
		Waiting:   func(w announcer.ProofWait) { v.waiting.begin(proofWait(w, before)) },
	}
	if suspect := t.suspect(before); suspect != nil {
		c.Strangers = []net.HardwareAddr{suspect}
	}
	return v.link.Wire.Prove(ctx, c)
}

// ownersBefore returns the hosts whose kernels may have the address. An owner without a description is looked up
// in its member key. This host becomes an unknown host: the bind checks this kernel, but the record may come from
// a restored snapshot, and another node may have held the lock since.
func (v *VIP) ownersBefore(before []leasestate.Before) (hosts []announcer.Host) {
	for _, b := range before {
		h := peer.DecodeOwner(b.Owner).Station()
		if b.Owner == "" {
			h = v.memberHost(b.Node)
		}
		if len(h.MACs) > 0 {
			if own, err := v.kernel.Own(h.MACs[0]); own && err == nil {
				h = announcer.Host{}
			}
		}
		hosts = append(hosts, h)
	}
	return hosts
}

// unproved is the outcome of a failed proof. If no frame can be sent although the link is up, this host backs off:
// it may rank first, and would acquire the lock again and again.
func (v *VIP) unproved(err error) outcome {
	switch {
	case errors.Is(err, announcer.ErrNotSent):
		return v.leaveToOthers("no frame can be sent", err)
	case errors.Is(err, announcer.ErrClosed): // any other failure of the wire ends the process
		return v.interfaceGone()
	}
	return outcome{how: failed, err: err}
}

// leaveToOthers starts a back-off after a failure that affects only this address.
func (v *VIP) leaveToOthers(reason string, err error) outcome {
	backOff := v.fitness.fail(err)
	v.log.Warn(reason+", leaving the address to others", "for", backOff.String(), "error", err)
	return outcome{how: unable, err: err}
}

// memberHost returns a member's host on the VIP's segment, or the zero Host if it has published none.
func (v *VIP) memberHost(node string) announcer.Host {
	keys, _ := v.locks.State()
	here, _ := v.link.State()
	return here.Member(keys, node, announcer.Of(v.Config().Addr()))
}
