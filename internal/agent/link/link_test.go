package link_test

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/agent/link"
	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
	"github.com/consul-vip/consul-vip/netif"
)

// TestMeetGateways has a link meet its gateways, again after they have changed, and after
// an address has begun to use the wire.
func TestMeetGateways(t *testing.T) {
	met := make(chan [2]string)
	wire := &fixture.Wire{OnMeet: func(source, host netip.Addr) { met <- [2]string{source.String(), host.String()} }}
	l := link.New(&net.Interface{Index: 2, Name: "eth0", HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 0, 1}}, wire)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { link.MeetGateways(l, ctx); ended <- nil }()

	both := [][2]string{{"10.0.0.11", "10.0.0.254"}, {"fe80::11", "fe80::254"}}
	id := netif.Identity{
		Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.11/24")}, LinkLocal: netip.MustParseAddr("fe80::11"),
		Gateway: netip.MustParseAddr("10.0.0.254"), Gateway6: netip.MustParseAddr("fe80::254"),
	}
	l.SetIdentity(id)
	require.ElementsMatch(t, both, [][2]string{<-met, <-met})
	require.NoError(t, l.Use(netip.MustParseAddr("10.0.0.100")))
	require.ElementsMatch(t, both, [][2]string{<-met, <-met})
	id.Gateway6 = netip.Addr{}
	l.SetIdentity(id)
	require.Equal(t, both[0], <-met)
	id.Addrs = nil // there is no address to ask from
	l.SetIdentity(id)
	cancel()
	require.NoError(t, <-ended)
}

// All addresses of a link share one look at who was heard.
func TestHeardNobodyIsCached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		wire := new(fixture.Wire)
		l := link.New(&net.Interface{}, wire)
		assert.True(t, l.HeardNobody())
		wire.HeardAt = time.Now()
		time.Sleep(link.IsolatedAfter/4 - 1)
		assert.True(t, l.HeardNobody())
		time.Sleep(time.Nanosecond)
		assert.False(t, l.HeardNobody())
	})
}

func TestASlowLookServesThoseThatHaveWaited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const lookTakes = link.IsolatedAfter / 2
		l, began := link.New(&net.Interface{}, &fixture.Wire{OnLastHeard: func() { time.Sleep(lookTakes) }}), time.Now()
		var addresses sync.WaitGroup
		for range 10 {
			addresses.Go(func() { l.HeardNobody() })
		}
		addresses.Wait()
		assert.Equal(t, lookTakes, time.Since(began))
	})
}
