package pace

import "time"

const (
	// Window is the second in which a switch counts, and some time for an answer that is late.
	Window = 1050 * time.Millisecond

	// RoundFrames is the most frames that must be sent back to back: a probe, a request, and two witnesses.
	RoundFrames = 4

	// sendersPerPort is how many hosts may cause frames on one port in the same window if they ask in
	// rotation: the port's own host, and one of each rotation.
	sendersPerPort = 3

	// A host of a rotation may begin rounds during the first slotOpen of its slot. The rest keeps the next
	// host's frames out of the same window, also if the two clocks differ by clockSkew.
	slotOpen  = 200 * time.Millisecond
	clockSkew = 150 * time.Millisecond
	SlotTime  = slotOpen + Window + clockSkew

	// never stands for a wait that only a wake-up ends.
	never = time.Hour
)

// A Place is this host's position in a list of hosts that all of them sort alike.
type Place struct {
	Index, Of int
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
	cycle := time.Duration(p.Of) * SlotTime
	since := (time.Duration(now.UnixNano()) - time.Duration(p.Index)*SlotTime) % cycle
	if since < slotOpen {
		return 0
	}
	return cycle - since
}

// A Share is one host's part of the frames that a port may send. announcer.Share explains it.
type Share struct {
	Frames int // in any second

	hosts, holders Place // the rotations; a host that may always ask is alone in the first
}

// ShareOf returns a host's share of a rate.
func ShareOf(rate int, hosts, holders Place) Share {
	usable := rate - rate/5
	if each := usable / max(hosts.Of, sendersPerPort); each >= RoundFrames {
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
