package lab

import (
	"context"
	"fmt"

	"github.com/vishvananda/netlink"
)

// Unplug takes the cable out of an interface of the host: the interface keeps its
// configuration but loses its carrier, and no frame passes in either direction.
func (h *Host) Unplug(ifname string) error { return h.cable(ifname, false) }

// Plug undoes Unplug.
func (h *Host) Plug(ifname string) error { return h.cable(ifname, true) }

// cable sets the port of the segment at the other end of the interface up or down.
func (h *Host) cable(ifname string, plugged bool) error {
	port, err := h.portOf(ifname)
	if err != nil {
		return err
	}
	if plugged {
		return h.segment.wireNl.LinkSetUp(port)
	}
	return h.segment.wireNl.LinkSetDown(port)
}

// portOf returns the port of the segment at the other end of an interface.
func (h *Host) portOf(ifname string) (netlink.Link, error) {
	link, err := h.nl.LinkByName(ifname)
	if err != nil {
		return nil, err
	}
	port, err := h.segment.wireNl.LinkByIndex(link.Attrs().ParentIndex)
	if err != nil {
		return nil, fmt.Errorf("port of %s of %s: %w", ifname, h.Name, err)
	}
	return port, nil
}

// withholdRules replace the rules for the frames that leave through a port.
const withholdRules = `table bridge %[1]s
delete table bridge %[1]s
table bridge %[1]s {
	chain forward {
		type filter hook forward priority 0
		oifname != %[1]q accept
		%[2]s
	}
}
`

// Withhold makes the switch of the floating addresses apply rules of nftables to the frames for the host, in place of
// earlier ones. A filter on the host itself would not hide IPv6 from the agent.
func (h *Host) Withhold(ctx context.Context, rules string) error {
	port, err := h.portOf(serviceInterface)
	if err != nil {
		return err
	}
	return h.segment.filter(ctx, fmt.Sprintf(withholdRules, port.Attrs().Name, rules))
}
