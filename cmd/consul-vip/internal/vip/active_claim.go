package vip

import (
	"context"
	"net"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/peer"
	"github.com/consul-vip/consul-vip/config"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

const (
	// defendInterval limits how often this host answers claims.
	defendInterval = time.Second

	// confirmTimeout is how long Consul has to confirm the lock before a claim counts as a conflict.
	confirmTimeout = time.Second
	// defendWithin is the maximum age of the confirmation that allows a defense: the next owner announces the
	// address as soon as it has the lock.
	defendWithin = 250 * time.Millisecond

	// lateAnswer is how long after the released frame an answer of the previous owner may arrive. Ethernet keeps
	// the order of unicast frames, but a broadcast may overtake them.
	lateAnswer = 25 * time.Millisecond
)

// handleClaim applies on_conflict to another station's claim. A claim may instead come from a previous owner, if
// it predates the proof or a dead host is back, or from the next owner, if a member sent it or the lock is not
// certain.
func (a *active) handleClaim(ctx context.Context, claim announcer.Claim) outcome {
	if claim.Received.Before(a.freed.since) || a.mayBeLate(claim) {
		return outcome{}
	}
	if d := a.deputy.active(); d != nil && d.Settles(claim.MAC) {
		return outcome{}
	}
	if a.mayReturn(claim.MAC) {
		return a.onReturned(ctx, claim)
	}
	if o, over := a.distrust(ctx, claim); over {
		return o
	}
	if a.returnsLate(claim.MAC) {
		return a.onReturned(ctx, claim)
	}
	a.counts.conflicts.Add(1)
	policy := a.Config().OnConflict
	switch policy {
	case config.ConflictLog:
	case config.ConflictDefend:
		err := a.confirm(ctx, defendWithin)
		switch {
		case ctx.Err() != nil:
			return outcome{how: holdEnded}
		case err != nil:
			return a.onClaim(claim)
		}
		a.announcing.restart.Set()
	default:
		return a.onClaim(claim)
	}
	a.Tolerated(claim.MAC.String())
	a.tolerated = a.Now()
	a.log.Warn("address conflict", "mac", claim.MAC.String(), "on_conflict", string(policy))
	a.pauseClaims()
	return outcome{}
}

// mayBeLate reports whether a claim may be a previous owner's answer that its released frame has overtaken.
func (a *active) mayBeLate(claim announcer.Claim) bool {
	return claim.Received.Sub(a.freed.since) < lateAnswer &&
		((a.handedOver() && a.owner.Station().Has(claim.MAC)) || mayKeep(a.before, claim.MAC))
}

// returnsWithin is how long the kernel of a silent owner may keep the address.
func (a *active) returnsWithin() time.Duration { return a.Config().DeadMan + time.Second }

// awaitsReturn reports whether a silent previous owner may still return with the address.
func (a *active) awaitsReturn() bool {
	return len(a.freed.silent) > 0 && a.Now()-a.began < a.returnsWithin()
}

// mayReturn reports whether mac may be a previous owner that does not know yet that it has lost the lock.
func (a *active) mayReturn(mac net.HardwareAddr) bool {
	return (a.awaitsReturn() && a.wasSilent(mac)) || mayKeep(a.StillSilent(), mac)
}

func (a *active) wasSilent(mac net.HardwareAddr) bool {
	return slices.ContainsFunc(a.freed.silent, func(h announcer.Host) bool { return h.Has(mac) })
}

// returnsLate is mayReturn for a virtual machine that was paused. The address's lifetime was paused too, so it
// counts from the first claim.
func (a *active) returnsLate(mac net.HardwareAddr) bool {
	if !a.wasSilent(mac) {
		return false
	}
	if a.returned == 0 {
		a.returned = a.Now()
	}
	return a.Now()-a.returned < a.returnsWithin()
}

// onHeard restarts the announcements if the host that answers again may still have the address.
func (a *active) onHeard() {
	if a.awaitsReturn() || len(a.StillSilent()) > 0 {
		a.announcing.restart.Set()
	}
}

// onReturned announces the address so that a returning previous owner notices, unless the lock is lost.
func (a *active) onReturned(ctx context.Context, claim announcer.Claim) outcome {
	_ = a.confirm(ctx, 0) // without an answer, assume that the lock is ours
	if ctx.Err() != nil {
		return outcome{how: holdEnded}
	}
	a.log.Info("a previous owner is back, announcing the address", "mac", claim.MAC.String())
	a.announcing.restart.Set()
	a.pauseClaims()
	return outcome{}
}

// pauseClaims suspends the handling of claims. The listener keeps the latest until calm fires.
func (a *active) pauseClaims() { a.claims, a.calm = nil, time.After(defendInterval) }

// distrust unbinds the address at once if the claim may come from the next owner, and confirms the lock. A member
// steals the lock before it claims the address, so after a member's claim the wait for Consul has no timeout. over
// reports whether o is the result of the claim.
func (a *active) distrust(ctx context.Context, claim announcer.Claim) (o outcome, over bool) {
	keys, _ := a.locks.State()
	node := peer.MemberWith(keys, claim.MAC)
	certain := a.Certain() && a.inKernel()
	if certain && node == "" {
		return outcome{}, false
	}
	began := a.Now()
	o = a.drop("another station claims the address")
	switch {
	case o.done():
		return o, true
	case node != "":
		a.alive.Wait()
		_ = a.Confirm(ctx, began) // its error is ctx's
	default:
		_ = a.confirm(ctx, longestGap) // without an answer it is a conflict
	}
	if ctx.Err() != nil {
		return outcome{how: holdEnded}, true
	}
	return a.renew(ctx), false
}

// confirm confirms the lock with Consul, unless the last confirmation is newer than within.
func (a *active) confirm(ctx context.Context, within time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	return a.Confirm(ctx, a.Now()-within)
}

// onClaim is the outcome of a claim that ends the tenure. A stranger's first claim ends the process, unless
// on_conflict is "contend". Another within ten minutes affects only this address: it must not move the others.
func (a *active) onClaim(claim announcer.Claim) outcome {
	if a.stranger != nil && a.stranger.MAC == claim.MAC.String() {
		return a.stillContested(claim)
	}
	policy := a.Config().OnConflict
	o := outcome{
		how:       conflict,
		err:       &ConflictError{Addr: claim.Addr, MAC: claim.MAC, Received: claim.Received, Quit: policy == config.ConflictQuit},
		contested: &leasestate.Contested{MAC: claim.MAC.String()},
	}
	if policy == config.ConflictContend {
		o.how = contested
	}
	return o
}
