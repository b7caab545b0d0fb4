package announcer

import "time"

// MinRate is the lowest rate of a [Budget]. It is the default limit of ARP inspection, and leaves each of
// three hosts the frames of one round.
const MinRate = 15

const (
	// budgetWindow is the second in which a switch counts, and some time for an answer that is late.
	budgetWindow = 1050 * time.Millisecond

	// roundFrames is the most frames that must be sent back to back: a probe, an echo, and two witnesses.
	roundFrames = 4

	// sendersPerPort is how many hosts may cause frames on one port in the same window if they ask in
	// rotation: the port's own host, and one of each rotation.
	sendersPerPort = 3

	// A host of a rotation may begin rounds during the first slotOpen of its slot. The rest keeps the next
	// host's frames out of the same window, also if the two clocks differ by clockSkew.
	slotOpen  = 200 * time.Millisecond
	clockSkew = 150 * time.Millisecond
	slotTime  = slotOpen + budgetWindow + clockSkew

	// never is a wait that only a change ends.
	never = time.Hour
)

// A Place is this host's position in a list of hosts that all of them sort alike.
type Place struct {
	Index int // from 0; negative if this host is not in the list
	Of    int // the length of the list
}

func (p Place) listed() bool { return p.Index >= 0 && p.Index < p.Of }

// opensIn returns how long after now this host's slot in the rotation of the list is open.
func (p Place) opensIn(now time.Time) time.Duration {
	switch {
	case !p.listed():
		return never
	case p.Of == 1:
		return 0
	}
	cycle := time.Duration(p.Of) * slotTime
	since := (time.Duration(now.UnixNano()) - time.Duration(p.Index)*slotTime) % cycle
	if since < slotOpen {
		return 0
	}
	return cycle - since
}

// A Share is one host's part of the frames that a port may send.
//
// A request causes at most one frame on another port, its answer. So no port exceeds a rate if all hosts
// together send no more, and each gets an equal part. If that part is too small for a round, each gets a
// third, and the hosts ask in two rotations by the wall clock: one of all hosts, and one of the holders of
// locks, whose proofs clients wait for.
type Share struct {
	Frames int // in any second

	hosts, holders Place // the rotations; a host that may always ask is alone in the first
}

// ShareOf returns a host's share of a rate of at least [MinRate]. A fifth of the rate stays free for the
// kernel's own requests, and its answers to other stations.
func ShareOf(rate int, hosts, holders Place) Share {
	usable := rate - rate/5
	if each := usable / max(hosts.Of, sendersPerPort); each >= roundFrames {
		if !hosts.listed() { // the others do not count this host yet
			return Share{Frames: each}
		}
		return Share{Frames: each, hosts: Place{Of: 1}}
	}
	if !holders.listed() {
		holders = Place{}
	}
	return Share{Frames: usable / sendersPerPort, hosts: hosts, holders: holders}
}

// Rotates reports whether the hosts are so many that they ask in rotation.
func (s Share) Rotates() bool { return s.hosts.Of > 1 }

// opensIn returns how long after now this host may ask.
func (s Share) opensIn(now time.Time) time.Duration {
	return min(s.hosts.opensIn(now), s.holders.opensIn(now))
}

// ProofTime estimates how long a host that need not wait for a rotation takes for the proofs and first announcements
// of some addresses whose previous owner is silent.
func (s Share) ProofTime(addresses int) time.Duration {
	const silentRound = 3 // a probe, an echo and a witness
	rounds := time.Duration(addresses * (witnessedWindows + 1))
	return rounds * budgetWindow / time.Duration(s.Frames/silentRound)
}

// AnnouncementTime returns how long the last of some addresses waits for its first announcement.
func (s Share) AnnouncementTime(addresses int) time.Duration {
	return time.Duration(max(addresses-1, 0)/s.Frames) * budgetWindow
}
