package vip

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/link"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/peer"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

// An owner that may keep its address never stops by a deadline. So a member that gets the lock sends it ready, and
// the owner gives way as in a handover.

// readyInterval is how often the lock's holder repeats ready. An owner obeys no older one.
const readyInterval = time.Second

var errGaveWay = errors.New("a member that has the lock is ready")

// keepNonces returns the nonces of ready and released for a tenure. They differ because the lock may have several
// holders in a row, and one must not take the ready of another for released.
func keepNonces(keep string) (ready, released announcer.Nonce) {
	ready = peer.Nonce(leasestate.Record{Nonce: keep})
	for i, b := range ready {
		released[i] = ^b
	}
	return ready, released
}

// mayKeep reports whether mac belongs to one of the previous owners that may keep the address.
func mayKeep(before []leasestate.Before, mac net.HardwareAddr) bool {
	return slices.ContainsFunc(before, func(b leasestate.Before) bool {
		return b.Keep != "" && peer.DecodeOwner(b.Owner).Station().Has(mac)
	})
}

// readyWatch is a goroutine that waits for the ready of a tenure. The zero value waits for nothing.
type readyWatch struct {
	keep   string
	heard  chan struct{} // closes at the ready
	cancel context.CancelFunc
	done   *sync.WaitGroup
}

// watchReady starts the goroutine, unless keep is empty. Nobody else may wait on handover until stop is called.
func watchReady(handover link.Handover, keep string) readyWatch {
	if keep == "" {
		return readyWatch{}
	}
	ctx, cancel := context.WithCancel(context.Background())
	w := readyWatch{keep, make(chan struct{}), cancel, new(sync.WaitGroup)}
	ready, _ := keepNonces(keep)
	w.done.Go(func() {
		if handover.AwaitRecentReady(ctx, ready) {
			close(w.heard)
		}
	})
	return w
}

func (w readyWatch) stop() {
	if w.cancel != nil {
		w.cancel()
		w.done.Wait()
	}
}

// followKeep listens for ready while the record says that the address may be kept. Until the hold ends, that is all
// that on_outage = "keep" changes: the owner stops only where it would without.
func (a *active) followKeep(handover link.Handover) {
	if keep := a.keeps(a); keep != a.ready.keep {
		a.ready.stop()
		a.ready = watchReady(handover, keep)
	}
}

// gaveWay sends released. If Consul answers, the hold then ends for Consul's reason, which decides about an exit.
func (a *active) gaveWay(ctx context.Context) {
	a.sendGaveWay(a.ready.keep)
	if !a.Outage() {
		_ = a.confirm(ctx, 0)
	}
}

// sendGaveWay sends released after an unbind, in answer to the ready of the lock's holder.
func (v *VIP) sendGaveWay(keep string) {
	_, released := keepNonces(keep)
	v.sendReleased(nil, released)
}

// proveBesideKeepers is proveOrAwaitReleased if previous owners may keep the address. It asks them to give way, and
// never takes one for a stranger.
func (v *VIP) proveBesideKeepers(ctx context.Context, t *tenure, before []leasestate.Before, handover link.Handover) (announcer.Proof, error) {
	for {
		keepers := slices.DeleteFunc(slices.Clone(before), func(b leasestate.Before) bool { return b.Keep == "" || b.Node == v.locks.Node() })
		if len(keepers) == 0 {
			return v.proveOrAwaitReleased(ctx, t, before, handover)
		}
		proving, cancel := context.WithCancel(ctx)
		gone := make(chan leasestate.Before, 1)
		go func() {
			defer cancel()
			gone <- v.askToGiveWay(proving, t, keepers)
		}()
		proof, err := v.proveOrAwaitReleased(proving, t, before, handover)
		cancel()
		var inUse *announcer.InUseError
		switch b := <-gone; {
		case err == nil || ctx.Err() != nil:
			return proof, err
		case b.Keep != "":
			v.log.Info("the previous owner has released the address", "from", b.Node)
			before = slices.DeleteFunc(slices.Clone(before), func(o leasestate.Before) bool { return o.Keep == b.Keep })
			if len(before) == 0 && t.stranger == nil {
				return announcer.Proof{Since: time.Now()}, nil
			}
		case errors.As(err, &inUse) && mayKeep(keepers, inUse.MAC):
			v.log.Warn("the previous owner keeps the address and does not give way", "mac", inUse.MAC.String())
		default:
			return proof, err
		}
	}
}

// askToGiveWay sends ready to previous owners while the lock is certain. It repeats ready only if the address has
// answered the proof meanwhile, whose frames it would otherwise use up under max_arp_rate. It returns the first owner
// that answers with released, or the zero value when ctx ends.
func (v *VIP) askToGiveWay(ctx context.Context, t *tenure, keepers []leasestate.Before) leasestate.Before {
	addr := v.Config().Addr()
	frames, answers := v.link.Wire.Handover(addr), v.link.Wire.Listen(addr) // the proof waits on the VIP's own
	defer frames.Close()
	defer answers.Close()
	for ask := true; ctx.Err() == nil; {
		for _, b := range keepers {
			mac := peer.DecodeOwner(b.Owner).InterfaceMAC()
			ready, released := keepNonces(b.Keep)
			if ask {
				// The owner must not unbind an address that this host could not bind.
				if t.Confirm(ctx, t.Now()-longestGap/2) != nil {
					return leasestate.Before{}
				}
				v.sendReady(ctx, mac, ready)
			}
			if frames.AwaitReleased(ctx, mac, released, readyInterval/time.Duration(len(keepers))) {
				return b
			}
		}
		select {
		case <-answers.Claims():
			ask = true
		default:
			ask = false
		}
	}
	return leasestate.Before{}
}
