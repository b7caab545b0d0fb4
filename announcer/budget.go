package announcer

import (
	"time"

	"github.com/consul-vip/consul-vip/announcer/internal/pace"
)

// MinRate is the lowest rate of a [Budget]. It is the default limit of ARP inspection, and leaves each of
// three hosts the frames of one round.
const MinRate = 15

// A Budget keeps the ARP or neighbor discovery frames of one host within its [Share]. All wires of a family
// use the same one, because their interfaces may be VLANs of one port. Pings are free.
//
// A round of probes reserves its frames before its timers start, so the wait for the budget shortens no timeout. A
// Budget is safe for concurrent use.
type Budget pace.Budget

// NewBudget returns a Budget that allows no frame until [Budget.SetShare].
func NewBudget() *Budget { return &Budget{} }

// SetShare sets this host's share. After a change the host sends no request for 1.4 s: the frames that were sent
// under the previous shares are still in the switch's window.
func (b *Budget) SetShare(s Share) { (*pace.Budget)(b).SetShare(pace.Share(s)) }

// A Place is this host's position in a list of hosts that all of them sort alike.
type Place struct {
	Index int // from 0; negative if this host is not in the list
	Of    int // the length of the list
}

// A Share is one host's part of the frames that a port may send. Its field Frames is their number in any second.
//
// A request causes at most one frame on another port, its answer. So no port exceeds a rate if all hosts together send
// no more, and each gets an equal part. If that part is too small for a round, the hosts take turns by the wall clock,
// with a third each. Lock holders get extra turns in a second rotation, because clients wait for their proofs.
type Share pace.Share

// ShareOf returns a host's share of a rate of at least [MinRate]. A fifth of the rate stays free for the
// kernel's own requests, and its answers to other stations.
func ShareOf(rate int, hosts, holders Place) Share {
	return Share(pace.ShareOf(rate, pace.Place(hosts), pace.Place(holders)))
}

// Rotates reports whether the hosts are so many that they ask in rotation.
func (s Share) Rotates() bool { return pace.Share(s).Rotates() }

// ProofTime estimates how long a host that need not wait for a rotation takes for the proofs and first announcements
// of some addresses whose previous owner is silent.
func (s Share) ProofTime(addresses int) time.Duration {
	const silentRound = 3 // a probe, a request to the owner, and one to a witness
	rounds := time.Duration(addresses * (silentProbes + 1))
	return rounds * pace.Window / time.Duration(s.Frames/silentRound)
}

// AnnouncementTime returns how long the last of some addresses waits for its first announcement.
func (s Share) AnnouncementTime(addresses int) time.Duration {
	return time.Duration(max(addresses-1, 0)/s.Frames) * pace.Window
}
