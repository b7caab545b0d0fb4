package vip

import (
	"context"
	"time"

	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/peer"
	"github.com/consul-vip/consul-vip/lease"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

// longestTransfer is far more than the time between the making of a handover's record and the release.
const longestTransfer = time.Minute

// beginKeeping passes the address from a tenure that an outage has ended to a keeper, if it may be kept.
func (a *active) beginKeeping(o outcome) bool {
	if o.how != holdEnded || !a.Ended().Outage || !a.outlastsHold() || a.address == nil || !a.inKernel() {
		return false
	}
	listener := a.link.Wire.Listen(a.Config().Addr())
	a.announcing.stop()
	a.enter(stateKeeping, a.Ended().Reason.Error())
	a.log.Warn("keeping the address without its lock, because Consul does not answer")
	a.startKeeper(&keeper{VIP: a.VIP, binding: a.binding, ended: a.hold, nonce: a.keeps(), rivals: &rivals{silent: a.StillSilent()}}, listener)
	return true
}

// release stops announcing and unbinds the address, because of o. In a handover of a bound address it first waits
// for the successor's ready, which minimizes the time without an owner.
func (a *active) release(ctx context.Context, o outcome) outcome {
	end := lease.End{Reason: o.err}
	var record leasestate.Record // of the handover
	if o.how == holdEnded {
		end = a.Ended()
		if end.Handover != nil {
			record = *end.Handover
		}
	}
	transferred := end.Kind == lease.Transferred && record.At == nil // with At, the record follows the unbind and replaces the frames
	a.deputy.leaves()
	a.announcing.stop()
	a.alive.Wait() // a successor that makes progress with other addresses may take any time
	ready := !transferred || a.address == nil || a.handovers.awaitReady(context.WithoutCancel(ctx), a.handover, a.segment.readyNonce(record), readyTimeout+a.segment.listTime())
	a.alive.Turn(activeWatchdog)
	if !ready {
		a.log.Warn("no ready from the successor, releasing anyway")
		o.successorSilent = a.segment.successorSilent(context.WithoutCancel(ctx), record)
	}
	resetter := a.resets.prepare()
	failed := a.unbind()
	fields := o.conflictFields(time.Now())
	if transferred && failed == nil && !a.omitsStranger(record) {
		a.segment.sendReleased(a.segment.successorMAC(record), peer.Nonce(record))
	}
	if failed == nil && !(transferred && ready) && end.Kind != lease.Released { // else a successor follows, or none should
		a.deputy.unbound()
	}
	if o.how == gaveWay && failed == nil {
		a.gaveWay(ctx)
	}
	a.events.left(o, end, !a.Certain())
	a.fitness.served(a.Now() - a.began)
	if o.how == foreign {
		a.fitness.recheckForeign() // the address that was removed may have been that program's
	}
	a.enter(stateReleasing, end.Reason.Error())
	resetter.start(failed != nil)
	o.logConflict(a.core)
	logUnbind(a.core, failed, end.Reason, fields)
	o.unclean = o.unclean || failed != nil
	return o
}

// omitsStranger reports whether a claim has arrived after the record of a handover was made. The successor then
// receives no released frame, so that it probes.
func (a *active) omitsStranger(record leasestate.Record) bool {
	return record.Contested == nil && a.tolerated != 0 && a.Now()-a.tolerated < longestTransfer
}

// gaveWay sends released. If Consul answers, the hold then ends for Consul's reason, which decides about an exit.
func (a *active) gaveWay(ctx context.Context) {
	a.segment.sendGaveWay(a.ready.keep)
	if !a.Outage() {
		_ = a.confirm(ctx, 0)
	}
}
