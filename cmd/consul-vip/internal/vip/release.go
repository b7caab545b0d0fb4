package vip

import (
	"context"
	"net"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/link"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/peer"
	"github.com/consul-vip/consul-vip/lease"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

// longestTransfer is far more than the time between the making of a handover's record and the release.
const longestTransfer = time.Minute

// cappedReleased is how long the released frame of an owner that gives way may wait for max_arp_rate.
const cappedReleased = 2 * time.Second

// release stops announcing and unbinds the address, because of o. In a handover of a bound address it first waits
// for the successor's ready, which minimizes the time without an owner.
func (v *VIP) release(ctx context.Context, handover link.Handover, a *active, o outcome) outcome {
	reason, transferred, end := o.err, false, lease.End{}
	var record leasestate.Record // of the handover
	if o.how == holdEnded {
		end = a.Ended()
		reason, transferred = end.Reason, end.Kind == lease.Transferred
		if end.Handover != nil {
			record = *end.Handover
		}
		transferred = transferred && record.At == nil // otherwise the record follows the unbind, and replaces the frames
	}
	a.announcing.stop()
	v.alive.Wait() // a successor that makes progress with other addresses may take any time
	ready := !transferred || a.address == nil || v.handovers.awaitReady(context.WithoutCancel(ctx), handover, v.readyNonce(record), readyTimeout+v.listTime())
	v.alive.Turn(activeWatchdog)
	if !ready {
		v.log.Warn("no ready from the successor, releasing anyway")
		o.successorSilent = v.successorSilent(context.WithoutCancel(ctx), record)
	}
	resetter := v.newResetter()
	failed := a.unbind()
	fields := o.conflictFields(time.Now())
	if transferred && failed == nil && !a.omitsStranger(record) {
		v.sendReleased(v.successorMAC(record), peer.Nonce(record))
	}
	if o.how == gaveWay && failed == nil {
		a.gaveWay(ctx)
	}
	v.recordLeft(lease.End{Reason: reason, Handover: end.Handover, Outage: end.Outage}, !a.Certain())
	v.onLeft(o, end.Kind, reason.Error())
	v.fitness.served(a.Now() - a.began)
	if o.how == foreign {
		v.mode.recheckForeign() // the address that was removed may have been that program's
	}
	v.enter(stateReleasing, reason.Error())
	resetter.start(failed != nil)
	v.logConflict(o)
	v.logUnbind(failed, reason, fields)
	o.unclean = o.unclean || failed != nil
	return o
}

// logUnbind logs the result of the final unbind.
func (v *VIP) logUnbind(failed, reason error, fields []any) {
	if failed != nil {
		v.log.Error("could not unbind the address, its lifetime ends", "error", failed, "within", v.Config().DeadMan.String())
		return
	}
	v.log.Info("released the address", append(fields, "reason", reason.Error())...)
}

// omitsStranger reports whether a claim has arrived after the record of a handover was made. The successor then
// receives no released frame, so that it probes.
func (a *active) omitsStranger(record leasestate.Record) bool {
	return record.Contested == nil && a.tolerated != 0 && a.Now()-a.tolerated < longestTransfer
}

// successorSilent reports whether the successor has neither written the lock's record nor answers on the wire.
func (v *VIP) successorSilent(ctx context.Context, record leasestate.Record) bool {
	addr := v.Config().Addr()
	keys, _ := v.locks.State()
	here, _ := v.link.State()
	source := here.Identity.Source(addr)
	if keys == nil || !source.IsValid() {
		return false
	}
	if r := keys.Locks[addr.String()].Record; r.State == leasestate.RecordHeld && r.Node == record.Node {
		return false // a late watch may not even show the transfer
	}
	return v.link.Wire.Unanswered(ctx, source, v.memberHost(record.Node))
}

// unbind removes the address from the kernel for good.
func (a *active) unbind() error {
	a.until.Store(0)
	if a.address == nil {
		return nil
	}
	return a.address.Unbind()
}

// sendReleased sends the released frame, by unicast and by broadcast, so that the successor binds the address.
func (v *VIP) sendReleased(successor net.HardwareAddr, n announcer.Nonce) {
	timeout := releasedTimeout + v.listTime()
	if v.MaxARPRate > 0 {
		timeout += cappedReleased
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if err := v.link.Wire.SendReleased(ctx, v.Config().Addr(), successor, n); err != nil {
		v.log.Warn("could not send released, the successor will probe", "error", err)
	}
}

// readyNonce is the nonce that ready carries. An older successor, which publishes no description, sends none.
func (v *VIP) readyNonce(record leasestate.Record) announcer.Nonce {
	if keys, _ := v.locks.State(); keys != nil && keys.Members[record.Node].Owner == "" {
		return announcer.Nonce{}
	}
	return peer.Nonce(record)
}

// successorMAC returns the successor's MAC on this segment, or nil if it has published none.
func (v *VIP) successorMAC(record leasestate.Record) net.HardwareAddr {
	if h := v.memberHost(record.Node); len(h.MACs) > 0 {
		return h.MACs[0]
	}
	return nil
}
