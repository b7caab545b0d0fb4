package vip

import (
	"context"
	"net"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/internal/agent/hostwatch"
	"github.com/consul-vip/consul-vip/internal/report/peer"
	"github.com/consul-vip/consul-vip/lease"
	leasestate "github.com/consul-vip/consul-vip/lease/state"
)

// hold is a lock that is held: *lease.Held.
type hold interface {
	Now() time.Duration // the clock of the hold deadline
	Remaining() time.Duration
	Certain() bool
	CertainChanged() <-chan struct{}
	Confirm(ctx context.Context, since time.Duration) error
	ConfirmIfBlind(ctx context.Context) error
	Silent(owners []leasestate.Before, lasts time.Duration)
	StillSilent() []leasestate.Before
	Keeps() string
	ShowsKeeps(s *leasestate.State) bool
	Outage() bool
	Tolerated(stranger string)
	Bound(took time.Duration)
	Ended() lease.End
}

// tenure is a lock while this node holds it, with what its record said when it was acquired.
type tenure struct {
	hold     hold
	previous leasestate.Record
	owner    peer.Owner            // as previous describes it
	before   []leasestate.Before   // the hosts whose kernels may still have the address
	vacant   bool                  // no member has had it for a while, so any machine may have taken it
	stranger *leasestate.Contested // a machine that had the address in the last minutes; may be nil
	victim   *victim               // nil unless the lock was stolen
	commit   time.Duration         // how long the write that acquired the lock took
	resumed  bool                  // the address was kept, and is still bound
	adopted  bool                  // the previous process has served the address, and this one goes on
}

// newTenure returns the tenure of a hold. dead is the latest verdict on the previous owner's host, or nil.
func newTenure(held *lease.Held, dead *hostwatch.Dead) *tenure {
	t := &tenure{hold: held, previous: held.Previous, owner: peer.DecodeOwner(held.Previous.Owner), before: held.Before, vacant: held.Vacant, stranger: held.Contested, commit: held.Committed}
	if held.TookFrom != "" {
		t.victim = victimOf(held, t.owner, dead)
	}
	return t
}

// fields returns what the record says, as log fields.
func (t *tenure) fields() (fields []any) {
	switch t.previous.State {
	case leasestate.RecordUnknown:
	case leasestate.RecordHandover:
		fields = []any{"transferred_by", t.previous.From, "record", string(t.previous.State)}
	default:
		fields = []any{"previous_owner", t.previous.Node, "record", string(t.previous.State)}
	}
	if t.stranger != nil {
		fields = append(fields, "contested_by", t.stranger.MAC)
	}
	if t.victim != nil {
		fields = append(fields, "took_from", t.victim.node)
	}
	return fields
}

// handedOver reports whether the previous owner has transferred the lock and serves until it sends released.
func (t *tenure) handedOver() bool {
	return t.previous.State == leasestate.RecordHandover && t.previous.At == nil && len(t.before) > 0
}

// awaitsReleased reports whether the owner that hands over is among those that may have the address.
func (t *tenure) awaitsReleased(before []leasestate.Before) bool {
	return t.handedOver() && slices.ContainsFunc(before, func(b leasestate.Before) bool { return b.Node == t.previous.From })
}

// others returns the hosts whose kernels may have the address after the released frame of a handover.
func (t *tenure) others() []leasestate.Before {
	return slices.DeleteFunc(slices.Clone(t.before), func(b leasestate.Before) bool { return b.Node == t.previous.From })
}

// ttlBegan returns when the previous owners' TTLs began: at the release of the lock, or else when this host acquired it.
func (t *tenure) ttlBegan(acquired time.Time) time.Time {
	if at := t.previous.At; t.previous.State == leasestate.RecordReleased && at != nil && at.Before(acquired) {
		return *at
	}
	return acquired
}

// strangerMAC returns the MAC of the known stranger, unless it is a previous owner's.
func (t *tenure) strangerMAC(before []leasestate.Before) net.HardwareAddr {
	if t.stranger == nil {
		return nil
	}
	mac, _ := net.ParseMAC(t.stranger.MAC)
	for _, b := range before {
		if peer.DecodeOwner(b.Owner).Station().Has(mac) {
			return nil
		}
	}
	return mac
}

// previousNode returns the previous owner's name, or an empty string if there is none or it is unknown.
func (t *tenure) previousNode() string {
	switch {
	case t.previous.State == leasestate.RecordHandover:
		return t.previous.From
	case t.victim != nil:
		return t.victim.node
	}
	return t.previous.Node
}

// releaseKind is how the owner that transferred the lock has released the address.
type releaseKind int

const (
	notReleased     releaseKind = iota // or there is no such owner
	releasedOnReady                    // in answer to ready
	releasedEarly                      // before ready, so nobody has announced the address since
)

// evidence is what a takeover needs before it binds the address.
type evidence int

const (
	needNothing evidence = iota
	needMiss             // a recent miss of the host check, or else a proof
	needProof            // on the wire
)

// decision says who may have the address, and how a takeover rules them out.
type decision struct {
	owners []leasestate.Before // the previous owners that must be ruled out
	probed []leasestate.Before // the owners, and after a vacancy an unknown host, for which probes are broadcast
	silent []leasestate.Before // previous owners that need not be ruled out, but may return
	needs  evidence
}

// decide returns what the takeover has to do after a kind of release.
func (t *tenure) decide(r releaseKind) (d decision) {
	d.owners, d.silent = t.before, t.previous.Silent
	switch {
	case r == releasedEarly: // a silent owner may be back, and be the only host with the address
		var recent []leasestate.Before
		recent, d.silent = splitLapsed(t.previous.Silent)
		d.owners = append(t.others(), recent...)
	case r == releasedOnReady:
		d.owners = t.others()
	case t.vacant, t.stranger != nil:
		// The probes are broadcast, so lapsed owners cannot be skipped: their answers would count as a conflict.
	case t.previous.State == leasestate.RecordReleased:
		d.owners, d.silent = splitLapsed(t.before)
	}
	d.probed = d.owners
	if unknown := (leasestate.Before{}); t.vacant && !slices.Contains(d.owners, unknown) {
		d.probed = append(slices.Clip(d.owners), unknown)
	}
	switch {
	case len(d.probed) == 0 && t.stranger == nil:
		d.needs = needNothing
	case t.victim != nil:
		d.needs = needMiss
	default:
		d.needs = needProof
	}
	return d
}

// splitLapsed divides previous owners by whether their address's lifetime has ended.
func splitLapsed(owners []leasestate.Before) (recent, lapsed []leasestate.Before) {
	for _, b := range owners {
		if b.Lapsed {
			lapsed = append(lapsed, b)
		} else {
			recent = append(recent, b)
		}
	}
	return recent, lapsed
}

// stillContested is the outcome when a known stranger claims the address again, or keeps answering probes.
func (t *tenure) stillContested(claim announcer.Claim) outcome {
	tries := 1
	if t.stranger != nil {
		tries = t.stranger.Tries + 1
	}
	return outcome{
		how:       contested,
		err:       &ConflictError{Addr: claim.Addr, MAC: claim.MAC, Received: claim.Received},
		contested: &leasestate.Contested{MAC: claim.MAC.String(), Tries: tries},
	}
}

// victim is the owner from which this host has stolen the lock.
type victim struct {
	node string
	host announcer.Host
	dead hostwatch.Dead
	// sure says that a miss of the host check can replace the proof: Consul has answered the steal, the record
	// describes the host, and there is no other previous owner.
	sure bool
}

// victimOf returns the victim of a stolen lock.
func victimOf(held *lease.Held, owner peer.Owner, d *hostwatch.Dead) *victim {
	n := &victim{node: held.TookFrom, host: owner.Station()}
	if d != nil && d.Session == held.Previous.Session {
		n.dead, n.sure = *d, held.Answered && len(held.Before) == 1 && len(n.host.MACs) > 0
	}
	return n
}

// silence returns the verdict of the host check.
func (n *victim) silence() silence {
	return silence{hosts: []announcer.Host{n.host}, since: n.dead.Since, verdict: &n.dead}
}
