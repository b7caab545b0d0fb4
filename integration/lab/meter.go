package lab

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"
)

// FrameKind is a kind of frame that a [Meter] counts.
type FrameKind string

// The kinds of frame.
const (
	ARPFrames  FrameKind = "ARP"
	NDFrames   FrameKind = "ND"   // neighbor solicitations and advertisements
	PingFrames FrameKind = "ping" // echo requests of both families
)

// DiscoveryOf returns the kind of frame by which hosts resolve addresses of this family.
func DiscoveryOf(addr netip.Addr) FrameKind {
	if addr.Is6() {
		return NDFrames
	}
	return ARPFrames
}

// A Meter counts the frames that hosts send into their ports of the switch, from their kernels and
// from their programs, as ARP inspection does. Frames to the lab's observer do not count: a real
// network has none. All methods are safe for concurrent use.
type Meter struct {
	limit    int
	observer net.HardwareAddr
	sockets  []*packetSocket
	done     sync.WaitGroup

	mu     sync.Mutex // guards all following fields
	since  time.Time
	counts map[portKind]*portCount
	shut   []string
}

type portKind struct {
	host *Host
	kind FrameKind
}

// portCount counts one kind of frame on one port.
type portCount struct {
	total  int
	second []meteredFrame // up to the latest frame
	peak   []meteredFrame // the fullest second
}

type meteredFrame struct {
	at   time.Time
	what string
}

// NewMeter starts to count at the ports of eth0 of these hosts, or of h1, h2 and h3 if none is given. A
// port that sends more than limit ARP frames or ND frames in a second is shut down, until [Host.Plug];
// 0 is no limit. Stop must be called to end it.
func (l *Lab) NewMeter(limit int, hosts ...*Host) (*Meter, error) {
	if len(hosts) == 0 {
		hosts = l.Servers
	}
	m := &Meter{limit: limit, observer: l.Observer.MAC, counts: map[portKind]*portCount{}}
	for _, h := range hosts {
		socket, err := h.tapPort()
		if err != nil {
			m.Stop()
			return nil, err
		}
		m.sockets = append(m.sockets, socket)
		m.done.Go(func() { m.watch(h, socket) })
	}
	return m, nil
}

// tapPort opens a socket that receives what the host sends on eth0, at the switch's end of the cable.
func (h *Host) tapPort() (*packetSocket, error) {
	link, err := h.nl.LinkByName(serviceInterface)
	if err != nil {
		return nil, err
	}
	// Only a socket for all protocols sees a frame before the bridge takes it.
	return h.segment.wire.openPacket(link.Attrs().ParentIndex, unix.ETH_P_ALL, meterFilter)
}

// watch counts the frames of a port until its socket is closed.
func (m *Meter) watch(h *Host, socket *packetSocket) {
	buf := make([]byte, 2048)
	for {
		frame, at, err := socket.read(buf)
		switch {
		case errors.Is(err, unix.ENETDOWN): // the cable is out; the socket works again when it is back
			continue
		case err != nil:
			return
		}
		if kind, what := describeFrame(frame); kind != "" && !bytes.HasPrefix(frame, m.observer) {
			m.count(portKind{h, kind}, meteredFrame{at, what + " to " + net.HardwareAddr(frame[:6]).String()})
		}
	}
}

func (m *Meter) count(port portKind, f meteredFrame) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if f.at.Before(m.since) {
		return
	}
	c := m.counts[port]
	if c == nil {
		c = new(portCount)
		m.counts[port] = c
	}
	c.add(f)
	if m.limit > 0 && port.kind != PingFrames && len(c.second) == m.limit+1 {
		report := fmt.Sprintf("%s sent more than %d %s frames in a second:\n%s", port.host.Name, m.limit, port.kind, listFrames(c.second))
		if err := port.host.Unplug(serviceInterface); err != nil {
			report += fmt.Sprintf("its port could not be shut down: %v\n", err)
		}
		m.shut = append(m.shut, report)
	}
}

func (c *portCount) add(f meteredFrame) {
	c.total++
	c.second = append(c.second, f)
	for f.at.Sub(c.second[0].at) >= time.Second {
		c.second = c.second[1:]
	}
	if len(c.second) > len(c.peak) {
		c.peak = c.second // appending leaves these elements alone
	}
}

// of returns a copy of a port's count.
func (m *Meter) of(h *Host, kind FrameKind) portCount {
	m.mu.Lock()
	defer m.mu.Unlock()
	if c := m.counts[portKind{h, kind}]; c != nil {
		return *c
	}
	return portCount{}
}

// Total returns how many frames of a kind the host has sent.
func (m *Meter) Total(h *Host, kind FrameKind) int { return m.of(h, kind).total }

// Peak returns the most frames of a kind that the host has sent in any one second.
func (m *Meter) Peak(h *Host, kind FrameKind) int { return len(m.of(h, kind).peak) }

// Busiest returns the most frames of a kind that any port has sent in one second, and a list of
// these frames for the message of a failed test.
func (m *Meter) Busiest(kind FrameKind) (peak int, frames string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for port, c := range m.counts {
		if port.kind == kind && len(c.peak) > peak {
			peak, frames = len(c.peak), port.host.Name+" sent:\n"+listFrames(c.peak)
		}
	}
	return peak, frames
}

// Shut returns a report for each time that a port was shut down.
func (m *Meter) Shut() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.shut)
}

// Reset forgets the frames that were sent until now.
func (m *Meter) Reset() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.since = time.Now()
	clear(m.counts)
}

// Stop ends the counting. The other methods go on to return what was counted.
func (m *Meter) Stop() {
	for _, socket := range m.sockets {
		_ = socket.close()
	}
	m.done.Wait()
}

// listedFrames limits a list of frames in a report.
const listedFrames = 50

func listFrames(frames []meteredFrame) string {
	var b strings.Builder
	for _, f := range frames[:min(len(frames), listedFrames)] {
		fmt.Fprintf(&b, "  %s %s\n", f.at.UTC().Format("15:04:05.0000"), f.what)
	}
	return b.String()
}

// describeFrame returns the kind of a frame and what it says, or no kind if it is not counted.
func describeFrame(frame []byte) (FrameKind, string) {
	if a, ok := parseARP(frame); ok {
		if a.Operation == ARPReply {
			return ARPFrames, fmt.Sprintf("reply from %s for %s", a.SenderIP, a.TargetIP)
		}
		return ARPFrames, fmt.Sprintf("request from %s for %s", a.SenderIP, a.TargetIP)
	}
	const ipv4Len, ndLen = 20, 24
	packet := frame[ethernetLen:]
	switch etherType := binary.BigEndian.Uint16(frame[12:]); {
	case etherType == unix.ETH_P_IP && len(packet) > ipv4Len && packet[ipv4Len] == 8:
		return PingFrames, "ping of " + netip.AddrFrom4([4]byte(packet[16:])).String()
	case etherType != unix.ETH_P_IPV6 || len(packet) <= ipv6.HeaderLen:
		return "", ""
	}
	switch message := packet[ipv6.HeaderLen:]; ipv6.ICMPType(message[0]) {
	case ipv6.ICMPTypeEchoRequest:
		return PingFrames, "ping of " + netip.AddrFrom16([16]byte(packet[24:])).String()
	case ipv6.ICMPTypeNeighborSolicitation, ipv6.ICMPTypeNeighborAdvertisement:
		if len(message) >= ndLen {
			return NDFrames, fmt.Sprintf("%s for %s", ipv6.ICMPType(message[0]), netip.AddrFrom16([16]byte(message[8:])))
		}
	}
	return "", ""
}

// meterFilter passes the ARP and ICMP frames that a port receives, but not those that it sends.
var meterFilter = []bpf.Instruction{
	bpf.LoadExtension{Num: bpf.ExtType},
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.PACKET_OUTGOING, SkipTrue: 9},
	bpf.LoadAbsolute{Off: 12, Size: 2}, // EtherType
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.ETH_P_ARP, SkipTrue: 6},
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.ETH_P_IPV6, SkipTrue: 3},
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.ETH_P_IP, SkipTrue: 5},
	bpf.LoadAbsolute{Off: ethernetLen + 9, Size: 1}, // protocol
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.IPPROTO_ICMP, SkipTrue: 2, SkipFalse: 3},
	bpf.LoadAbsolute{Off: ethernetLen + 6, Size: 1}, // next header
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.IPPROTO_ICMPV6, SkipTrue: 1},
	bpf.RetConstant{Val: 256},
	bpf.RetConstant{Val: 0},
}
