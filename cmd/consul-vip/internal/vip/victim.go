package vip

import (
	"context"
	"net"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/hostwatch"
	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/peer"
	"github.com/consul-vip/consul-vip/lease"
)

// missTimeout is how long a takeover waits for the host check's next miss. What delays a miss, such as late timers
// or a silent witness, also delays a proof.
const missTimeout = time.Second

// cappedMissTimeout replaces missTimeout under max_arp_rate, where the frames of a miss wait behind the announcements
// of the victim's addresses.
const cappedMissTimeout = 6 * time.Second

// proofCost is added for each takeover that waits already. Hundreds of proofs at once would make all timers late, so
// that no miss could follow.
const proofCost = 4 * time.Millisecond

// victim is the owner from which this host has stolen the lock.
type victim struct {
	node string
	host announcer.Host
	dead hostwatch.Dead
	sure bool // the steal was answered, and there is no other previous owner
}

// SetDead reports that the owner's host is dead, or with nil that it is not. Only the loop calls it.
func (v *VIP) SetDead(d *hostwatch.Dead) {
	before := v.dead.Swap(d)
	if (before == nil) != (d == nil) || (d != nil && (before.Session != d.Session || before.Overtaken != d.Overtaken)) {
		v.Update()
		v.Waits.Invalidate()
	}
}

// victimOf returns the victim of a stolen lock.
func (v *VIP) victimOf(held *lease.Held, owner peer.Owner) *victim {
	n := &victim{node: held.TookFrom, host: owner.Station()}
	if d := v.dead.Load(); d != nil && d.Session == held.Previous.Session {
		n.dead, n.sure = *d, held.Answered && len(held.Before) == 1
	}
	return n
}

// distrust records that only a proof counts from now on. n may be nil.
func (n *victim) distrust() {
	if n != nil {
		n.sure = false
	}
}

// stillDead reports whether the victim is unheard and its latest miss is recent. Then no proof is needed.
func (v *VIP) stillDead(n *victim) bool {
	if !v.unheard(n) {
		return false
	}
	until, _ := n.dead.Silent.Get()
	return !time.Now().After(until)
}

// unheard reports whether the victim was the only previous owner and has sent no frame since it counted as dead.
func (v *VIP) unheard(n *victim) bool {
	if n == nil || !n.sure {
		return false
	}
	return !slices.ContainsFunc(n.host.MACs, func(mac net.HardwareAddr) bool { return v.link.Wire.HeardSince(mac, n.dead.Since) })
}

// awaitMiss is stillDead, but waits for the next miss if the latest one is old: Consul or this process was
// slow. One miss serves all addresses of the host, and a proof only one.
func (v *VIP) awaitMiss(ctx context.Context, n *victim) bool {
	v.waiting.begin(waitMiss)
	timeout := missTimeout
	if v.MaxARPRate > 0 {
		timeout = cappedMissTimeout
	}
	ahead := v.awaitingMiss.Add(1) - 1
	defer v.awaitingMiss.Add(-1)
	ctx, cancel := context.WithTimeout(ctx, timeout+time.Duration(ahead)*proofCost)
	defer cancel()
	for ctx.Err() == nil && v.unheard(n) {
		_, missed := n.dead.Silent.Get()
		if v.stillDead(n) {
			return true
		}
		n.dead.RequestMiss()
		select {
		case <-missed:
		case <-ctx.Done():
		}
	}
	return false
}

// OnHostHeard reports that a host that counted as dead answers again. Only the loop calls it.
func (v *VIP) OnHostHeard() { v.heard.Set() }
