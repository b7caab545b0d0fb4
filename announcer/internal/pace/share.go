package pace

import "time"

const (
	// Window is the time over which a Budget counts frames: the second in which a switch counts them, plus a margin for late
	// answers.
	Window = 1050 * time.Millisecond

	// RoundFrames is the most frames that must be sent back to back: a probe, a request to the host, and requests to two
	// witnesses.
	RoundFrames = 4

	// sendersPerPort is how many hosts may cause frames on one port in the same window if they ask in rotation: the port's own
	// host, and one host of each of the two rotations.
	sendersPerPort = 3

	// A host of a rotation may begin rounds during the first slotOpen of its slot. The rest of the slot keeps the next host's
	// frames out of the same window, also if the two clocks differ by clockSkew.
	slotOpen  = 200 * time.Millisecond
	clockSkew = 150 * time.Millisecond
	SlotTime  = slotOpen + Window + clockSkew

	// never stands for a wait that only a wake-up ends.
	never = time.Hour
)

// A Place is this host's position in a list of hosts, which every host sorts in the same order.
type Place struct {
	Index, Of int
}

func (p Place) listed() bool { return p.Index >= 0 && p.Index < p.Of }

// opensIn returns the time until this host's slot in the rotation opens, or 0 while the slot is open.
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
	Frames int // how many frames the host may send in any second

	// hosts and holders are this host's places in the rotation of all hosts, and in the rotation of the lock holders. A host
	// that may always ask is alone in the rotation of all hosts.
	hosts, holders Place
}

// ShareOf returns a host's share of a rate.
func ShareOf(rate int, hosts, holders Place) Share {
	usable := rate - rate/5
	if each := usable / max(hosts.Of, sendersPerPort); each >= RoundFrames {
		if !hosts.listed() { // the other hosts do not count this host yet, so it gets no turn to ask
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

// opensIn returns the time until this host's next turn in either rotation, or 0 during a turn.
func (s Share) opensIn(now time.Time) time.Duration {
	return min(s.hosts.opensIn(now), s.holders.opensIn(now))
}
