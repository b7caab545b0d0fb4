package netif

import (
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

func TestTagAttrByKernel(t *testing.T) {
	for release, want := range map[string]uint16{
		"4.18.0-553.el8_10.x86_64": unix.IFA_RT_PRIORITY, "5.17.15": unix.IFA_RT_PRIORITY, "unknown": unix.IFA_RT_PRIORITY,
		"5.18.0": ifaProto, "6.1.0-28-amd64": ifaProto,
	} {
		require.Equal(t, want, AgentTag.attrOn(release).typ, release)
	}
}

// newOldHost is newHost for a Host that tags by the metric, whatever the kernel is.
func newOldHost(t *testing.T, tag Tag) *Host {
	t.Helper()
	h, err := open(tag, "5.10.0", hclog.NewNullLogger(), eventBuffer)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, h.Close()) })
	return h
}

// A new process finds the addresses of the previous one, but not those of announce or of a DHCP client.
func TestMetricTellsLeftovers(t *testing.T) {
	for _, format := range []string{"10.77.0.%d/32", "fd00::%d/128"} {
		t.Run(format, func(t *testing.T) {
			newNetns(t)
			eth0 := newVeth(t, "eth0", "peer0")
			nth := func(i int) netip.Prefix { return prefix(fmt.Sprintf(format, i)) }
			ours, announced, leased, replaced := nth(1), nth(2), nth(3), nth(4)
			for p, tag := range map[netip.Prefix]Tag{ours: AgentTag, announced: AnnounceTag, replaced: AgentTag} {
				_, err := newOldHost(t, tag).Bind(eth0, p, time.Minute)
				require.NoError(t, err)
			}
			h := newOldHost(t, AgentTag)
			dhcp := tagAttr{unix.IFA_RT_PRIORITY, []byte{byte(AgentTag), 0, 0, 0}}
			require.NoError(t, h.commands.execute(newAddr(eth0, leased, dhcp, 60, unix.NLM_F_CREATE))[0])
			require.NoError(t, netlink.AddrReplace(linkNamed(t, "eth0"), operatorAddr(t, replaced.String())))

			leftovers, err := h.Leftovers()
			require.NoError(t, err)
			require.Len(t, leftovers, 1)
			require.Equal(t, ours, leftovers[0].Prefix)
			for _, p := range []netip.Prefix{announced, leased, replaced} {
				_, err := h.Clear([]netip.Addr{p.Addr()})
				require.ErrorIs(t, err, ErrForeign, p)
				_, err = h.Bind(eth0, p, time.Minute)
				require.ErrorIs(t, err, ErrForeign, p)
				require.NotEmpty(t, bound(t, "eth0", p))
			}
		})
	}
}

// The host chooses the same interfaces, gateways and sources with the metric as without it.
func TestMetricChangesNoRouting(t *testing.T) {
	for _, cidr := range []string{
		"10.77.0.100/32", "10.77.0.100/24", "10.77.0.100/16", "10.78.0.100/24", "fd00::100/128", "fd00::100/64", "fd01::100/64",
	} {
		t.Run(cidr, func(t *testing.T) {
			newNetns(t)
			eth0 := newVeth(t, "eth0", "peer0")
			operatorAdds(t, "eth0", "10.77.0.11/24")
			operatorAdds6(t, "eth0", "fd00::11/64")
			for _, gateway := range []string{"10.77.0.1", "fd00::1"} {
				require.NoError(t, netlink.RouteAdd(&netlink.Route{LinkIndex: eth0, Gw: net.ParseIP(gateway)}))
			}
			routesWith := func(release string) (routes []string) {
				h, err := open(AgentTag, release, hclog.NewNullLogger(), eventBuffer)
				require.NoError(t, err)
				defer h.Close()
				a, err := h.Bind(eth0, prefix(cidr), time.Minute)
				require.NoError(t, err)
				_, err = a.Refresh(time.Minute)
				require.NoError(t, err)
				for _, to := range []string{"10.77.0.7", "10.77.1.7", "10.78.0.7", "10.79.0.7", "fd00::7", "fd01::7", "fd02::7"} {
					found, err := netlink.RouteGet(net.ParseIP(to))
					require.NoError(t, err)
					routes = append(routes, fmt.Sprint(to, " ", found[0].LinkIndex, found[0].Gw, found[0].Src))
				}
				require.NoError(t, a.Unbind())
				return routes
			}
			withMetric := routesWith("5.10.0")
			require.Equal(t, routesWith("6.1.0"), withMetric)
		})
	}
}
