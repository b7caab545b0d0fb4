package lab

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// newMeter returns a lab without Consul or a client, and a meter of h1, h2 and h3.
func newMeter(t *testing.T, limit int) (*Lab, *Meter) {
	t.Helper()
	hosts := newHosts(t)
	l := &Lab{Hosts: hosts, segment: hosts.Client.segment}
	m, err := l.NewMeter(limit)
	require.NoError(t, err)
	t.Cleanup(m.Stop)
	return l, m
}

func TestPeakIsOfASlidingSecond(t *testing.T) {
	var c portCount
	for _, ms := range []time.Duration{0, 700, 900, 1000, 1100, 1699, 1700, 5000} {
		c.add(meteredFrame{at: time.Unix(0, 0).Add(ms * time.Millisecond)})
	}
	require.Len(t, c.peak, 5)
	require.Equal(t, 8, c.total)
}

// TestMeter counts a host's requests and the answers of another one's kernel, but none to the observer.
func TestMeter(t *testing.T) {
	l, m := newMeter(t, 0)
	h1, h2, h3 := l.Servers[0], l.Servers[1], l.Servers[2]
	for range 20 {
		require.NoError(t, l.Observer.Send(serviceInterface, Probe(l.Observer.MAC, h2.Addr).Frame()))
		require.NoError(t, h1.Send(serviceInterface, Probe(h1.MAC, h2.Addr).Frame()))
		require.NoError(t, h1.Send(serviceInterface, Solicitation(h1.MAC, netip.IPv6Unspecified(), h2.Addr6).Frame()))
	}
	for _, h := range []*Host{h1, h2} {
		eventually(t, atLeast(20, func() int { return min(m.Total(h, ARPFrames), m.Total(h, NDFrames)) }))
		require.Equal(t, 20, m.Total(h, ARPFrames))
	}
	require.Zero(t, m.Total(h3, ARPFrames), "a port that only receives")
	require.Empty(t, m.Shut())

	c, _ := newClient(t, h3)
	eventually(t, atLeast(1, func() int { return m.Total(h3, ARPFrames) }))
	require.NoError(t, h1.AddAddress(serviceInterface, vipNet))
	eventually(t, answered(c, h1))
	eventually(t, atLeast(1, func() int { return m.Peak(h3, PingFrames) }))
	m.Reset()
	require.Zero(t, m.Total(h2, ARPFrames))
}

func TestMeterShutsAPortDown(t *testing.T) {
	l, m := newMeter(t, 5)
	h1 := l.Servers[0]
	for range 2 { // it goes on counting when the port is back
		before := len(m.Shut())
		eventually(t, atLeast(before+1, func() int {
			_ = h1.Send(serviceInterface, Probe(h1.MAC, vipNet.Addr()).Frame()) // fails once the port is down
			return len(m.Shut())
		}))
		require.Contains(t, m.Shut()[before], "h1 sent more than 5 ARP frames")
		eventually(t, atLeast(1, func() int {
			if operational(h1.nl, serviceInterface) == nil {
				return 0
			}
			return 1
		}))
		m.Reset()
		require.NoError(t, h1.Plug(serviceInterface))
	}
	require.NoError(t, operational(l.Servers[1].nl, serviceInterface))
}
