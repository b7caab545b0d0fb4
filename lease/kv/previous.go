package kv

import (
	"slices"
	"time"

	"github.com/consul-vip/consul-vip/internal/lib/cause"
)

// PreviousOwners are the hosts whose kernels may still have an address. An entry without a
// node is an unknown host.
type PreviousOwners struct {
	// Unproved are the owners that may be serving. The next owner needs a proof of their release before it binds.
	Unproved []Before
	// Silent are the owners that did not answer when a later owner probed them, and may come back with the address. They delay
	// no successor as long as an owner announces the address.
	Silent []Before
}

// All returns the unproved and the silent owners, each owner once.
func (p PreviousOwners) All() (all []Before) {
	seen := map[Before]bool{} // a record that somebody else has written may name thousands
	for _, b := range slices.Concat(p.Unproved, p.Silent) {
		if !seen[b] {
			seen[b] = true
			all = append(all, b)
		}
	}
	return all
}

// Without returns p without a node. The empty name removes the unknown host.
func (p PreviousOwners) Without(node string) PreviousOwners {
	without := func(list []Before) []Before {
		return append([]Before(nil), slices.DeleteFunc(slices.Clone(list), func(b Before) bool { return b.Node == node })...)
	}
	return PreviousOwners{without(p.Unproved), without(p.Silent)}
}

// PreviousOwners returns the hosts that may still have the address when a new owner finds r,
// including r's own owner.
func (r Record) PreviousOwners() PreviousOwners { return PreviousOwners{r.MayAnswer(), r.Silent} }

// MayAnswer lists the previous owners whose release the next owner must prove: the Unproved of [PreviousOwners]. If the record
// leaves open who had the address, the list has an entry without a node.
func (r Record) MayAnswer() []Before {
	var own []Before
	switch {
	case r.State == RecordHeld:
		own = []Before{{Node: r.Node, Owner: r.Owner, TTL: r.TTL, Keep: r.Keep}}
	case r.State == RecordHandover && r.At == nil:
		own = []Before{{Node: r.From, Owner: r.Owner, TTL: r.TTL, Keep: r.Keep}}
	}
	if r.State == RecordUnknown || r.Unbound {
		own = append(own, Before{})
	}
	return PreviousOwners{Unproved: append(own, r.Before...)}.All()
}

// Next completes the record that follows r with the previous owners p and with the facts that
// outlast an owner: Contested, Unheard, Unbound and Service. Silent owners stay silent only in a
// handover. After any other step nobody may be announcing the address, so they need a proof.
func (r Record) Next(next Record, p PreviousOwners) Record {
	if next.State != RecordHandover {
		p = PreviousOwners{Unproved: p.All()}
	}
	next.Before = p.Unproved
	next.Silent = p.Silent
	next.Contested = r.Contested
	next.Unheard = r.Unheard
	next.Unbound = r.Unbound
	next.Service = r.Service
	return next
}

// Orphaned returns the record that a new owner must assume if it finds r without a session. The successor in a handover may
// have served the address, and died before it could write a record of its own.
func (r Record) Orphaned() Record {
	if r.State != RecordHandover {
		return r
	}
	return r.Next(Record{
		State: RecordHeld, Node: r.Node, Session: r.Session, TTL: r.TTL, Version: r.Version,
		Reason: "stopped during the handover from " + r.From, Cause: string(cause.DeadProcess),
	}, r.PreviousOwners())
}

// Outdated is the record that a new owner must assume if an unknown host may have had the lock since r, for example because
// another program has overwritten the key.
func (r Record) Outdated() Record { return r.Next(Record{}, r.Orphaned().PreviousOwners()) }

// Deleted is the record that a new owner must assume after the key of r was deleted: each of these members may have had the
// lock since. Their member keys say how to probe them.
func (r Record) Deleted(members []string) Record {
	all := r.Orphaned().PreviousOwners().All()
	for _, node := range members {
		if !slices.ContainsFunc(all, func(b Before) bool { return b.Node == node }) {
			all = append(all, Before{Node: node, TTL: r.TTL})
		}
	}
	return r.Next(Record{State: RecordReleased, Node: r.Node, Reason: "its key was deleted", Cause: string(cause.RemovedLock)}, PreviousOwners{Unproved: all})
}

// Unserved is the record that an owner leaves behind if it found r and never bound the
// address. It names the same previous owners, and does not report a steal a second time.
func (r Record) Unserved() Record {
	switch {
	case r.TookFrom != "":
		r.TookFrom = ""
		r.Reason = ""
		r.Cause = ""
		r.Fact = ""
		return r
	case r.State != RecordHandover:
		return r
	case r.At != nil:
		return r.Next(Record{State: RecordReleased, Node: r.From, At: r.At, Reason: r.Reason, Cause: r.Cause, Fact: r.Fact, Hops: r.Hops}, r.PreviousOwners())
	}
	return r.Next(Record{
		State: RecordHeld, Node: r.From, Owner: r.Owner, TTL: r.TTL, Version: r.Version, Reason: r.Reason, Cause: r.Cause, Fact: r.Fact, Keep: r.Keep,
	}, r.PreviousOwners().Without(r.From))
}

// Before is an owner whose kernel may still have an address that has a new owner.
// A Before without a Node is an owner of whom nothing is known.
type Before struct {
	Node string `json:"node,omitempty"`
	Owner
	TTL  string `json:"ttl,omitempty"`  // the TTL of the owner's session
	Keep string `json:"keep,omitempty"` // the nonce of a hold whose owner may serve without the lock; see [Record].Keep
	// Lapsed says that the address's lifetime has ended since the owner fell silent. Only a host with a running agent can still
	// have the address, and the agent unbinds the address when it hears another owner.
	Lapsed bool `json:"lapsed,omitempty"`
}

// longestTTL is the longest TTL that Consul takes for a session.
const longestTTL = 24 * time.Hour

// OwnerTTL is how long after its last renewal the owner may answer, or fallback if that is unknown.
func (b Before) OwnerTTL(fallback time.Duration) time.Duration {
	if d, err := time.ParseDuration(b.TTL); err == nil && d > 0 && d <= longestTTL {
		return d
	}
	return fallback
}

// AllowsKeeping reports whether node may go on serving the address without the lock. No other node may hold the lock, and the
// record must still have node's nonce keep, so that the next owner knows whom to ask to stop.
func (l Lock) AllowsKeeping(node, keep string) bool {
	r := l.Record
	if keep == "" || (l.Session != "" && (r.Session != l.Session || r.Node != node)) {
		return false
	}
	return slices.ContainsFunc(r.PreviousOwners().All(), func(b Before) bool { return b.Keep == keep })
}
