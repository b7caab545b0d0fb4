// Package kv interprets the keys below the prefix: which agent holds which lock, which
// members there are, what operators have requested, and what follows from that.
//
// Every agent and every command must reach the same conclusion from the same keys. So
// everything here is a pure function of the keys: the package has no Consul client, no clock and
// no goroutine. docs/internals/formats.md describes the keys and their JSON.
//
//   - [Keys] names the keys. [Record] and [Member] are the values of two of them.
//   - [State] is an immutable snapshot of all keys at one index. It reuses the unchanged records
//     of the one before; with 5,000 locks, parsing all of them costs fifty times as much.
//   - A reason in a key is a sentence for people. What programs need of it is a field: a [Meaning], or a cause and a fact.
//   - The ranking says which member should have a lock ([State.Position], [State.Successor]).
//   - The decisions say which member may have it now ([State.Ineligible], [State.Transfer]).
//   - The explanations tell people why ([State.Remarks], [State.Situation]).
//
// # Ranking
//
// Members are ordered by priority, then by whether they have less than their share, then by the
// SHA-256 of lock and node. The ranking assigns the locks in the order of their names. Both the
// locks that a member holds and those already assigned to it count towards its share. The locks
// of a member that is leaving count as free, and preemption ranks as if all locks were free.
//
// # Groups
//
// A [Group] that the members agree on is ranked as one lock. Members come first by how many of its locks
// they can serve, and then if they hold some already. Each lock keeps its own key and its own [Transfer].
//
// # Untrusted text
//
// Anybody with a token for the prefix may have written the keys. All text in a State is therefore
// one line of printable text; see package printable.
package kv
