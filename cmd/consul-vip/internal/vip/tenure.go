package vip

import (
	"context"
	"net"
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/cmd/consul-vip/internal/peer"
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
	hold
	previous leasestate.Record
	owner    peer.Owner            // of previous
	before   []leasestate.Before   // whose kernels may still have the address
	vacant   bool                  // no member has had it for a while, so another machine may
	stranger *leasestate.Contested // that had the address in the last minutes; may be nil
	victim   *victim               // nil unless the lock was stolen
	commit   time.Duration         // how long the write that acquired the lock took
	resumed  bool                  // the address was kept, and is still bound
}

func (v *VIP) newTenure(held *lease.Held) *tenure {
	t := &tenure{hold: held, previous: held.Previous, owner: peer.DecodeOwner(held.Previous.Owner), before: held.Before, vacant: held.Vacant, stranger: held.Contested, commit: held.Committed}
	if held.TookFrom != "" {
		t.victim = v.victimOf(held, t.owner)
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

// others returns whose kernels may have the address after released.
func (t *tenure) others() []leasestate.Before {
	return slices.DeleteFunc(slices.Clone(t.before), func(b leasestate.Before) bool { return b.Node == t.previous.From })
}

// ttlBegan returns when the previous owners' TTLs began: at the release of the lock, or else now.
func (t *tenure) ttlBegan(now time.Time) time.Time {
	if at := t.previous.At; t.previous.State == leasestate.RecordReleased && at != nil && at.Before(now) {
		return *at
	}
	return now
}

// suspect returns the conflicting MAC, unless it is a previous owner's.
func (t *tenure) suspect(before []leasestate.Before) net.HardwareAddr {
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
