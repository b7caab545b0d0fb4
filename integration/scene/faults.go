package scene

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

// Faults harms the hosts, the wire and the Consul of a scene.
type Faults struct{ s *Scene }

// Freeze stops all threads of a process.
func (fl Faults) Freeze(p *lab.Process) {
	fl.s.T.Helper()
	ctx, cancel := context.WithTimeout(fl.s.T.Context(), Soon)
	defer cancel()
	fl.s.NoError(p.Freeze(ctx))
}

// Dies ends a host as a power failure does, until the end of the test: its cables are out
// before its processes end.
func (fl Faults) Dies(h *lab.Host) {
	fl.s.T.Helper()
	agent := fl.s.Cluster.Of(h)
	cables := CablesOf(h)
	fl.s.T.Cleanup(func() {
		fl.Forgets(h)
		for _, ifname := range cables {
			fl.s.NoError(h.Plug(ifname))
		}
		fl.s.NoError(agent.Start())
		fl.s.ConsulReady()
	})
	for _, ifname := range cables {
		fl.s.NoError(h.Unplug(ifname))
	}
	fl.s.NoError(fl.s.InstanceOn(h).Kill())
	fl.s.NoError(agent.Kill())
}

// Forgets removes the floating addresses of a host: one that was dead has none when it is
// back.
func (fl Faults) Forgets(h *lab.Host) {
	fl.s.T.Helper()
	bound, err := h.Bound()
	fl.s.NoError(err)
	for _, addr := range bound {
		if !slices.Contains(fl.s.VIPs, addr) {
			continue
		}
		// Its lifetime may have ended since it was listed.
		if err := h.RemoveAddress("eth0", netip.PrefixFrom(addr, addr.BitLen())); !errors.Is(err, syscall.EADDRNOTAVAIL) {
			fl.s.NoError(err)
		}
	}
}

// PowerOff ends a host of a lab of the test's own: its cables are out before its processes end, and its kernel
// forgets the floating addresses.
func (fl Faults) PowerOff(h *lab.Host) {
	fl.s.T.Helper()
	for _, ifname := range CablesOf(h) {
		fl.s.NoError(h.Unplug(ifname))
	}
	fl.s.NoError(fl.s.InstanceOn(h).Kill())
	fl.s.NoError(fl.s.Cluster.Of(h).Kill())
	fl.Forgets(h)
}

// PowerOn undoes PowerOff, but starts no instance.
func (fl Faults) PowerOn(h *lab.Host) {
	fl.s.T.Helper()
	for _, ifname := range CablesOf(h) {
		fl.s.NoError(h.Plug(ifname))
	}
	fl.s.NoError(fl.s.Cluster.Of(h).Start())
}

// Unplug takes a cable out until the end of the test, and waits until the host
// has let go of the address.
func (fl Faults) Unplug(h *lab.Host, ifname string) {
	fl.s.T.Helper()
	fl.s.NoError(h.Unplug(ifname))
	fl.s.T.Cleanup(func() { fl.s.NoError(h.Plug(ifname)) })
	fl.s.Await(fl.s.Addresses.NotOn(h))
}

// pingRules apply a rule to the pings of all but the lab's client.
const pingRules = `table inet pings {
	chain in {
		type filter hook input priority 0
		ip saddr %s accept
		ip6 saddr %s accept
		icmp type echo-request jump echo
		icmpv6 type echo-request jump echo
	}
	chain echo {
		%s
	}
}
`

// FilterPings gives the hosts and the gateway a firewall until the end of the test.
func (fl Faults) FilterPings(rule string) {
	fl.s.T.Helper()
	for _, h := range append(slices.Clone(fl.s.Servers), fl.s.Gateway) {
		fl.s.NoError(h.Filter(fl.s.T.Context(), fmt.Sprintf(pingRules, fl.s.Client.Addr, fl.s.Client.Addr6, rule)))
		fl.s.T.Cleanup(func() { fl.s.NoError(h.Filter(context.Background(), "delete table inet pings\n")) })
	}
}

// FilterFrames filters frames of a host by a chain of nftables, until undo or the end of
// the test.
func (fl Faults) FilterFrames(h *lab.Host, chain string) (undo func()) {
	fl.s.T.Helper()
	fl.s.NoError(h.Filter(fl.s.T.Context(), fmt.Sprintf("table netdev test {\n chain frames {\n %s\n }\n}\n", chain)))
	there := true
	undo = func() {
		if there {
			there = false
			fl.s.NoError(h.Filter(context.Background(), "delete table netdev test\n"))
		}
	}
	fl.s.T.Cleanup(undo)
	return undo
}

// Withhold makes the switch drop frames for a host by rules of nftables, until undo or the end of the test.
func (fl Faults) Withhold(h *lab.Host, rules string) (undo func()) {
	fl.s.T.Helper()
	fl.s.NoError(h.Withhold(fl.s.T.Context(), rules))
	undo = sync.OnceFunc(func() { fl.s.NoError(h.Withhold(context.Background(), "")) })
	fl.s.T.Cleanup(undo)
	return undo
}

// StrangerMAC belongs to no interface of the lab.
var StrangerMAC = net.HardwareAddr{2, 0, 0, 0, 0xff, 1}

// BackOff is longer than all instances leave an address alone that is contested for a
// few seconds.
const BackOff = 10 * time.Second

// Claim sends a gratuitous ARP frame from the observer's host.
func (fl Faults) Claim(operation uint16, mac net.HardwareAddr) {
	fl.s.T.Helper()
	fl.s.NoError(fl.s.Observer.Send("eth0", lab.Gratuitous(operation, mac, fl.s.VIP).Frame()))
}
