package netif

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"slices"

	"golang.org/x/sys/unix"
)

// link is one network interface, as the kernel lists it.
type link struct {
	index     int
	name      string
	flags     uint32 // IFF_*
	mtu       int
	mac       net.HardwareAddr // current hardware address
	permanent net.HardwareAddr // burnt-in hardware address; it differs from mac if a bond has assigned its own
	lower     int              // index of the link below a VLAN, a macvlan or the like, or 0
	master    int              // index of the bond, bridge or VRF that the link belongs to, or 0
	bonded    bool             // the master is a bond or a team
	port      bool             // the master is a bridge, which receives all frames of the link
	partial   bool             // the kernel's message does not describe the whole link, so Watch ignores it
	bondState bondState

	portChanges int // the value of [LinkChanged.PortChanges], which Watch counts
}

// bondState is what a bond reports about its ports.
type bondState struct {
	active int // if the link is a bond, the index of its active port, or 0
	// If the link is a port of a bond, port holds the bond's raw attributes for it, such as its MII status and LACP state. They
	// are never parsed, only compared to notice a change.
	port string
}

// up reports whether the link can carry frames. The kernel sets IFF_RUNNING if the
// operational state is up, or unknown because the driver does not report it (RFC
// 2863, section 3.1.14), and IFF_LOWER_UP if there is a carrier.
func (l link) up() bool {
	const all = unix.IFF_UP | unix.IFF_RUNNING | unix.IFF_LOWER_UP
	return l.flags&all == all && !l.port
}

// clone returns a copy that shares no memory with l.
func (l link) clone() link {
	l.mac = bytes.Clone(l.mac)
	l.permanent = bytes.Clone(l.permanent)
	return l
}

// netInterface converts a link to the type of the standard library.
func (l link) netInterface() *net.Interface {
	i := &net.Interface{Index: l.index, MTU: l.mtu, Name: l.name, HardwareAddr: l.mac}
	for bit, flag := range map[uint32]net.Flags{
		unix.IFF_UP:          net.FlagUp,
		unix.IFF_BROADCAST:   net.FlagBroadcast,
		unix.IFF_LOOPBACK:    net.FlagLoopback,
		unix.IFF_POINTOPOINT: net.FlagPointToPoint,
		unix.IFF_MULTICAST:   net.FlagMulticast,
		unix.IFF_RUNNING:     net.FlagRunning,
	} {
		if l.flags&bit != 0 {
			i.Flags |= flag
		}
	}
	return i
}

// parseLink reads the payload of an RTM_NEWLINK or RTM_DELLINK message. The hardware
// addresses of the link share m's memory.
func parseLink(m []byte) (link, error) {
	if len(m) < unix.SizeofIfInfomsg {
		return link{}, fmt.Errorf("a link message of %d bytes is too short", len(m))
	}
	l := link{
		index: int(binary.NativeEndian.Uint32(m[4:])),
		flags: binary.NativeEndian.Uint32(m[8:]),
		// A bridge reports its ports in the family AF_BRIDGE. It sends RTM_DELLINK
		// when a port leaves the bridge, although the link still exists.
		partial: m[0] != unix.AF_UNSPEC,
	}
	var below lowerLink
	err := eachAttr(m[unix.SizeofIfInfomsg:], func(typ uint16, value []byte) {
		l.parseAttr(typ, value)
		below.parseAttr(typ, value)
	})
	l.lower = below.sameWire()
	return l, err
}

func (l *link) parseAttr(typ uint16, value []byte) {
	switch typ {
	case unix.IFLA_IFNAME:
		l.name = attrString(value)
	case unix.IFLA_MTU:
		l.mtu = int(attrUint32(value))
	case unix.IFLA_ADDRESS:
		l.mac = value
	case unix.IFLA_PERM_ADDRESS: // since Linux 5.6
		l.permanent = value
	case unix.IFLA_MASTER:
		l.master = int(attrUint32(value))
	case unix.IFLA_LINKINFO:
		info := parseLinkInfo(value)
		l.bonded = info.master == "bond" || info.master == "team"
		l.port = info.master == "bridge" || info.master == "openvswitch"
		l.bondState = info.bondState()
	case unix.IFLA_WIRELESS:
		// A wireless driver sends messages with this attribute to its own tools. They lack the hardware addresses.
		l.partial = true
	}
}

// lowerLink holds the attributes that describe the parent of a link (IFLA_LINK).
type lowerLink struct {
	index     int
	elsewhere bool   // the index refers to another namespace
	kind      string // the kind of the link that has this parent, such as "vlan"
}

func (b *lowerLink) parseAttr(typ uint16, value []byte) {
	switch typ {
	case unix.IFLA_LINK:
		b.index = int(attrUint32(value))
	case unix.IFLA_LINK_NETNSID:
		b.elsewhere = true
	case unix.IFLA_LINKINFO:
		b.kind = parseLinkInfo(value).kind
	}
}

// sameWire returns the parent's index if the link sends its frames through that parent, as a VLAN does, and else 0. A veth
// names its peer in the same attribute, but the peer is another station.
func (b lowerLink) sameWire() int {
	kinds := []string{"vlan", "macvlan", "macvtap", "ipvlan", "ipvtap", "macsec"}
	if b.elsewhere || !slices.Contains(kinds, b.kind) {
		return 0
	}
	return b.index
}

// linkInfo is the content of the attribute IFLA_LINKINFO. A field is empty if its attribute is missing or unreadable.
type linkInfo struct {
	kind, master     string // the link's kind, such as "vlan", and the kind of its master, such as "bond"
	data, masterData []byte // the attributes that the link's kind defines, and those that its master's kind defines
}

func parseLinkInfo(b []byte) (info linkInfo) {
	// The error is ignored, because a damaged attribute only hides the attributes after it.
	_ = eachAttr(b, func(typ uint16, value []byte) {
		switch typ {
		case unix.IFLA_INFO_KIND:
			info.kind = attrString(value)
		case unix.IFLA_INFO_SLAVE_KIND:
			info.master = attrString(value)
		case unix.IFLA_INFO_DATA:
			info.data = value
		case unix.IFLA_INFO_SLAVE_DATA:
			info.masterData = value
		}
	})
	return info
}

func (info linkInfo) bondState() (s bondState) {
	if info.master == "bond" {
		s.port = string(info.masterData)
	}
	if info.kind == "bond" {
		_ = eachAttr(info.data, func(typ uint16, value []byte) { // a damaged attribute only hides the later ones
			if typ == unix.IFLA_BOND_ACTIVE_SLAVE {
				s.active = int(attrUint32(value))
			}
		})
	}
	return s
}
