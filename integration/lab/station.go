package lab

import (
	"net"
	"net/netip"
)

// stationNumber is the number of the first station, beyond those of all other hosts.
const stationNumber = 70

// AddStation connects another machine to the segment of the floating addresses. It runs nothing,
// and has no gateway. Each station of a lab needs another number, from 0.
func (l *Lab) AddStation(name string, number byte) (*Host, error) {
	return l.segment.addHost(name, stationNumber+number, attachment{service: true})
}

// AddSegment joins hosts by a further Ethernet segment. Each gets an interface of this name, with its address.
func (l *Lab) AddSegment(ifname string, addrs map[*Host]netip.Prefix) error {
	bridge, err := l.segment.addBridge("of-" + ifname)
	if err != nil {
		return err
	}
	for h, prefix := range addrs {
		addr := prefix.Addr().As16()
		if err := l.segment.plug(h, bridge, ifname, append(net.HardwareAddr{2, 1}, addr[12:]...)); err != nil {
			return err
		}
		if err := h.AddAddress(ifname, prefix); err != nil {
			return err
		}
	}
	return nil
}
