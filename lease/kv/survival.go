package kv

import (
	"net/netip"
	"slices"
)

// Survival says whether an address would be served again if its owner's host died now. It is the result of peer.Survival, and
// zero for an address that no agent holds. Scripts read its JSON, so a verdict or a cause never changes its value.
type Survival struct {
	Verdict Verdict `json:"verdict"`
	Cause   Lack    `json:"cause,omitempty"`  // only with WouldBeDown
	Reason  string  `json:"reason,omitempty"` // for people; empty with Survives
}

// Verdict is the answer of a [Survival]. Only WouldBeDown is a failure.
type Verdict string

// The verdicts.
const (
	Survives       Verdict = "yes"
	WouldBeDown    Verdict = "no"
	FollowsService Verdict = "service" // the address has no standby on purpose, and moves when its service does
	MaySurvive     Verdict = "unknown"
)

// Lack is the cause for which an address would not survive.
type Lack string

// The causes.
const (
	Pinned       Lack = "pinned"
	NoStandby    Lack = "no-standby"     // no other member has the address
	NoFitStandby Lack = "no-fit-standby" // other members have it, but none is fit, eligible and undrained
	NoQuorum     Lack = "no-quorum"
)

// Quorum is what is known of Consul's servers. Each is identified by its IP address.
type Quorum struct {
	// Servers are all servers, whether they vote or not. Without them, no host is known to be a mere client.
	Servers []netip.Addr
	// Voters are the servers that count for the quorum, and Alive those of them that have not failed.
	Voters, Alive []netip.Addr
	// Unknown says why Servers or Voters could not be read, or is empty.
	Unknown string
}

// Outlives reports whether most voters are alive on other hosts than this one.
func (q *Quorum) Outlives(host netip.Addr) bool {
	others := slices.DeleteFunc(slices.Clone(q.Alive), func(voter netip.Addr) bool { return voter == host })
	return len(others) > len(q.Voters)/2
}

// Host returns the IP address of the Consul agent, or the zero Addr. The agent is meant to run on its member's host.
func (a ConsulAgent) Host() netip.Addr {
	addr, _ := netip.ParseAddrPort(a.Address)
	return addr.Addr()
}
