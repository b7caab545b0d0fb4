package kv

import (
	"bytes"
	"encoding/json"
	"strings"
	"time"

	"github.com/consul-vip/consul-vip/internal/lib/cause"
	"github.com/consul-vip/consul-vip/internal/lib/printable"
)

// RecordState says what a lock's record claims about the last holder.
type RecordState string

// The states of a record. Anything else in a lock's value, or an empty value, is
// RecordUnknown: another program wrote it.
const (
	// RecordUnknown leaves open whether the previous owner still answers on the
	// wire.
	RecordUnknown RecordState = ""
	// RecordHeld is written on acquiring. Without a session on the key it means
	// that the owner ended without a release.
	RecordHeld RecordState = "held"
	// RecordHandover is written by an owner for its successor, whose session is on
	// the key. The owner, From, serves until it sends the released frame. If At is
	// set, it had stopped before the transfer.
	RecordHandover RecordState = "handover"
	// RecordReleased is written after the address has left the owner's kernel.
	RecordReleased RecordState = "released"
	// RecordContested is written by an owner that left the lock because a stranger has
	// the address. See [Contested].
	RecordContested RecordState = "contested"
)

// Record is the value of a lock: one line of JSON for everybody who asks
// `consul kv get` for the owner of an address.
type Record struct {
	State RecordState `json:"state"`
	From  string      `json:"from,omitempty"` // in a RecordHandover, the node that transfers the lock; Owner describes it
	Node  string      `json:"node"`
	Owner
	Since *time.Time `json:"since,omitempty"`
	// Session and TTL are the holder's session and the session's TTL.
	Session string `json:"session,omitempty"`
	TTL     string `json:"ttl,omitempty"`
	Version string `json:"version,omitempty"`
	// At and Reason tell when and why the owner stopped: in every RecordReleased and
	// RecordContested, in a RecordHandover if From stopped before the transfer, and in
	// a RecordHeld if the owner released the lock but the address may still be in use. In
	// a RecordHandover whose owner From still serves, Reason tells why it transfers the lock.
	// A RecordHeld that is left of an unfinished handover has only a Reason.
	At     *time.Time `json:"at,omitempty"`
	Reason string     `json:"reason,omitempty"`
	// Cause and Fact say for programs what Reason says for people. Cause is one of the words in "consul-vip help history".
	Cause string     `json:"cause,omitempty"`
	Fact  cause.Fact `json:"fact,omitempty"`
	// Before lists the earlier owners whose kernels may still have the address. An owner clears the list after it has bound the
	// address itself. An entry without a node is an unknown host.
	Before []Before `json:"before,omitempty"`
	// Silent, in a RecordHandover or a RecordHeld, lists previous owners that never answered, and in whose kernels the
	// address's lifetime may not have ended. Unlike the owners in Before, they delay no successor. An entry stays for its TTL,
	// and a keeper's entry stays until the keeper's host rejoins. An entry is marked as lapsed once the lifetime has ended.
	// After a proof, an unknown host counts as silent. The entries move to Before if the lock leaves without a handover.
	Silent []Before `json:"silent,omitempty"`
	// Contested describes a stranger that had the address in the last minutes.
	Contested *Contested `json:"contested,omitempty"`
	// Hops counts how often members that could not take the lock have forwarded a RecordHandover since the owner From wrote it.
	// A RecordReleased that remains of a forwarded handover keeps the count, because its Node may only have returned the lock.
	Hops int `json:"hops,omitempty"`
	// Nonce is in every RecordHandover whose owner From still serves. The ready and released
	// frames repeat it, so that no other frame passes for them. It has 12 hexadecimal digits.
	// In a RecordHeld it only makes the record of a new hold differ
	// from the last under the same session, because Consul ignores a write of the same value.
	Nonce string `json:"nonce,omitempty"`
	// Keep, in a RecordHeld or a RecordHandover, says that the owner may serve beyond its session if
	// Consul does not answer. It identifies the hold, like a Nonce: the owner gives way to a ready
	// frame that carries it.
	Keep string `json:"keep,omitempty"`
	// TookFrom is the node from which the owner of a RecordHeld has stolen the lock, because its host did not answer on the
	// wire. With TookFrom, Reason is ReasonHostDead.
	TookFrom string `json:"took_from,omitempty"`
	// Unheard names a member that may be dead, or is nil. The records of all later owners carry it.
	Unheard *Unheard `json:"unheard,omitempty"`
	// Unbound says that the owner did not bind the address, so it cannot tell whether a kernel
	// still has it, for example from before a change of the configuration.
	Unbound bool `json:"unbound,omitempty"`
	// Attaching, in a RecordHeld, says that a hook has to attach the address to the owner, and has not succeeded yet.
	Attaching bool `json:"attaching,omitempty"`
	// Service is the service for which the lock is held, or was held last. It is empty if the lock is for no service.
	Service string `json:"service,omitempty"`
	// GivenBack is when a node found that Service had left the node. From that time on, the free lock is not reserved for the
	// service. The field says nothing about who may still have the address. A RecordReleased whose Cause is cause.ServiceLeft
	// needs no GivenBack.
	GivenBack *time.Time `json:"given_back,omitempty"`
	// Moved, in a RecordHeld, tells how the lock came to its owner.
	Moved *Moved `json:"moved,omitempty"`
}

// Moved tells how a lock came to its owner.
type Moved struct {
	// From is the node that had the lock before. It is empty if no node had the lock, or the record did not name the node.
	// Reason tells people why the node lost the lock, and Cause and Fact are as in a Record.
	From   string     `json:"from,omitempty"`
	Reason string     `json:"reason,omitempty"`
	Cause  string     `json:"cause,omitempty"`
	Fact   cause.Fact `json:"fact,omitempty"`
	// Took is how long the takeover took in milliseconds, until the address was bound. The time counts from when the owner
	// acquired the lock or, in a steal, from when it last heard the dead host. Took is 0 if the record was not rewritten after
	// the bind.
	Took float64 `json:"took_ms,omitempty"`
}

// Why a node has lost a lock, if its record gives no reason.
const (
	reasonCrashed = "stopped without releasing it"
	reasonSilent  = "its host did not answer"
)

// Explain notes in the record why its owner gives the lock up.
func (r *Record) Explain(reason error) {
	r.Reason = reason.Error()
	r.Cause = string(cause.Of(reason))
	r.Fact = cause.FactOf(reason)
}

// crashed reports whether the record of a free lock gives no reason why its owner has left. The Reason of a steal does not
// count, because it says why the owner got the lock.
func (r Record) crashed() bool {
	return r.State == RecordHeld && (r.Reason == "" || (r.At == nil && r.TookFrom != ""))
}

// MovedFrom returns how a lock came to an owner that found this record, or nil if nothing is
// known. tookFrom is the victim of a steal, or empty.
func (r Record) MovedFrom(tookFrom string, took time.Duration) *Moved {
	m := &Moved{From: r.Node, Reason: r.Reason, Cause: r.Cause, Fact: r.Fact, Took: float64(took.Microseconds()) / 1000}
	switch {
	case r.State == RecordUnknown && tookFrom == "" && took == 0:
		return nil
	case tookFrom != "":
		m.From = tookFrom
		m.Reason = reasonSilent
		m.Cause = string(cause.DeadHost)
		m.Fact = ""
	case r.State == RecordHandover:
		m.From = r.From
	case r.crashed():
		m.Reason = reasonCrashed
		m.Cause = string(cause.DeadProcess)
		m.Fact = cause.Crashed
	}
	return m
}

// Unheard names a member whose host did not answer on the wire. A live member rewrites its key as soon as a record names it as
// unheard. So the member may be dead for as long as its key is unchanged.
type Unheard struct {
	Node   string `json:"node"`
	Member uint64 `json:"member"` // the ModifyIndex of the member key when the host did not answer
}

// ReasonHostDead is the reason in a record with TookFrom.
const ReasonHostDead = "host-dead"

// ParseRecord reads a lock's value. A value that is not a record, such as the
// empty one that `consul lock` writes, is a Record of RecordUnknown.
func ParseRecord(value []byte) Record {
	var r Record
	if json.Unmarshal(printable.JSON(value), &r) != nil {
		return Record{}
	}
	r.addStoredFacts()
	switch r.State {
	case RecordHeld, RecordHandover, RecordReleased:
		return r
	case RecordContested:
		if r.Contested != nil {
			return r
		}
	}
	return Record{}
}

// maxRecord is the longest value that is written to a lock, in bytes. Consul refuses a
// transaction of more than 512 KiB (limits.txn_max_req_len), which may write many locks.
const maxRecord = 32 << 10

// Encode returns the value to write to the lock. The parts that are carried on from earlier records may be too long, because
// anybody may have written them. If the value is too long, Encode drops these parts, and names one unknown previous owner in
// the place of all previous owners.
func (r Record) Encode() []byte {
	b, _ := json.Marshal(r) // a Record is strings, numbers and times
	if len(b) <= maxRecord {
		return b
	}
	if len(r.Before)+len(r.Silent) > 0 {
		r.Before = []Before{{}}
	}
	r.Silent = nil
	r.Contested = nil
	r.Unheard = nil
	r.Moved = nil
	r.Service = ""
	r.Cause = ""
	r.Fact = ""
	r.Reason = strings.ToValidUTF8(r.Reason[:min(len(r.Reason), 200)], "")
	b, _ = json.Marshal(r)
	if len(b) <= maxRecord {
		return b
	}
	return nil
}

// Same reports whether two records say the same.
func (r Record) Same(o Record) bool { return bytes.Equal(r.Encode(), o.Encode()) }

// Stopped reports whether the address had left the previous owner's kernel when
// the record was written.
func (r Record) Stopped() bool {
	return r.State == RecordReleased || (r.State == RecordHandover && r.At != nil)
}

// TransferredTo reports whether the lock was transferred to node.
func (r Record) TransferredTo(node string) bool {
	return r.State == RecordHandover && r.Node == node
}
