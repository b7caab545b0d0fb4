package lease

import (
	"fmt"

	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/lease/kv"
)

// records makes the records that one hold writes. It belongs to the maintainer.
type records struct {
	hold      *Hold
	current   kv.Record // the record that is in the key, or is about to be written
	committed bool      // current is in the key
}

// stolenFrom marks the record as a steal from node. If that node is alive, it can then tell the steal from an unexplained loss
// of its lock.
func (r *records) stolenFrom(node string) {
	r.hold.acquired.TookFrom = node
	r.current.TookFrom = node
	r.current.Reason = kv.ReasonHostDead
	r.current.Cause = string(cause.DeadHost)
	r.current.Moved = r.hold.acquired.Previous.MovedFrom(node, 0)
}

// namesTooMany reports whether the record of a bound address names a host that cannot have it any more.
func (r *records) namesTooMany() bool {
	return len(r.current.Before) > 0 || len(r.current.Silent) > len(r.knownSilent())
}

// updated returns the current record with this owner. Once the address is bound, the record names no previous owners except the
// silent ones.
func (r *records) updated(owner kv.Owner) kv.Record {
	record := r.current
	record.Owner = owner
	if r.hold.isBound() {
		record.Before = nil
		record.Silent = r.knownSilent()
		record.Moved = r.hold.moved
	}
	return record
}

// knownSilent returns the silent owners for a record in the state held, without the entry for an unknown host. The first owner
// of every address has that entry, and removing it later would cost a write. Leaving it out is safe, because an owner that finds
// a held record probes all hosts anyway.
func (r *records) knownSilent() []kv.Before { return r.previousOwners().Without("").Silent }

// previousOwners returns the other hosts that may have the address now.
func (r *records) previousOwners() kv.PreviousOwners {
	if !r.hold.isBound() {
		return r.hold.acquired.Previous.PreviousOwners()
	}
	silent, _ := r.hold.silent.get()
	return silent
}

// handover is the record of a transfer while this process serves. Unlike the record of a held lock, it keeps the entry for an
// unknown host among the silent previous owners. That entry costs no time if the successor's ready frame arrives in time.
func (r *records) handover(to kv.Candidate, reason error) kv.Record {
	hold := r.hold
	terms, _ := hold.contender.terms.Get()
	silent, _ := hold.silent.get()
	record := r.current.Next(kv.Record{
		State: kv.RecordHandover, From: hold.process.Node(), Node: to.Node, Owner: terms.Owner, Session: to.Session,
		TTL: hold.process.cfg.SessionTTL.String(), Version: hold.process.cfg.Version, Nonce: newNonce(),
	}, silent)
	record.Explain(reason)
	record.Contested = hold.contender.stranger.recall(hold.process.now())
	record.Keep = r.current.Keep
	return record
}

// afterUnbind is the record of a transfer after this process has unbound the address.
func (r *records) afterUnbind(to kv.Candidate, reason error) kv.Record {
	record := r.handover(to, reason)
	record.At = wallClock()
	return record.Next(record, r.previousOwners())
}

// takenBack is the record of a lock that is taken back from a silent successor. That host may have received our released frame
// and bound the address after all, so the next owner needs a proof of its release.
func (r *records) takenBack(v *kv.State, handover kv.Record, stopping bool) kv.Record {
	hold := r.hold
	record := kv.Record{
		State: kv.RecordReleased, Node: hold.process.Node(), At: wallClock(),
		Reason: fmt.Sprintf("its successor %s did not answer", handover.Node), Cause: string(cause.DeadHost),
	}
	// This process continues, so the lock returns to its session. The record looks like that of a lock that a successor has sent
	// back, which even a drained owner accepts.
	if !stopping {
		record.State = kv.RecordHandover
		record.From = hold.process.Node()
		record.Hops = 1
		record.Session = hold.session.id
		record.TTL = handover.TTL
		record.Version = handover.Version
	}
	record = handover.Next(record, handover.Orphaned().PreviousOwners().Without(hold.process.Node()))
	record.Unheard = v.Unheard(handover.Node)
	return record
}

// final is the record with which the lock is released.
func (r *records) final(reason error, result Result) kv.Record {
	hold := r.hold
	if result.clean() && !hold.isBound() && hold.acquired.Previous.State != kv.RecordUnknown {
		unserved := hold.acquired.Previous.Unserved()
		unserved.Unheard = r.current.Unheard // after a steal, no lock must be transferred to the dead host
		return unserved
	}
	previous := r.previousOwners()
	own := r.current.Next(r.current, previous)
	own.At = wallClock()
	own.Explain(reason)
	if result.Unclean {
		previous = own.PreviousOwners()
	}
	final := own.Next(kv.Record{Node: own.Node, At: own.At, Reason: own.Reason, Cause: own.Cause, Fact: own.Fact}, previous)
	switch {
	case result.Contested != nil:
		final.State = kv.RecordContested
		final.Contested = hold.encounter(*result.Contested, *own.At)
	case !hold.isBound() || result.Unclean:
		return own
	default:
		final.State = kv.RecordReleased
		final.Contested = hold.contender.stranger.recall(hold.process.now())
	}
	return final
}
