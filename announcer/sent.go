package announcer

import (
	"net"
	"sync/atomic"
)

// frameKind says what a frame is sent for.
type frameKind int

const (
	announcementFrame frameKind = iota
	probeFrame                  // any other request, also an echo
	handoverFrame               // ready or released
	pingFrame
	frameKinds
)

var frameKindNames = [frameKinds]string{"announcement", "probe", "handover", "ping"}

// Sent counts the frames that wires have sent, by kind. The zero value is ready to use, also by several wires.
// It is safe for concurrent use.
type Sent struct{ frames [frameKinds]atomic.Uint64 }

// Counts returns the number of frames of each kind: "announcement", "probe" for any other ARP request or neighbor
// solicitation, "handover" for ready and released, and "ping".
func (s *Sent) Counts() map[string]uint64 {
	counts := make(map[string]uint64, frameKinds)
	for kind, name := range frameKindNames {
		counts[name] = s.frames[kind].Load()
	}
	return counts
}

func (s *Sent) add(kind frameKind) { s.frames[kind].Add(1) }

// kindOf returns the kind of an ARP or neighbor discovery frame that this host sends.
func (p protocol) kindOf(frame Outbound, own net.HardwareAddr) frameKind {
	switch m, _ := p.decode(Inbound{From: own, Payload: frame.Payload}); {
	case m.nonce != Nonce{}:
		return handoverFrame
	case m.reply, m.sender == m.target:
		return announcementFrame
	}
	return probeFrame
}
