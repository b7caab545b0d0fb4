package link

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

	"github.com/consul-vip/consul-vip/netif"
)

// A meetingWire tells which gateways are to be met, and from which address.
type meetingWire struct {
	Wire
	met chan [2]string
}

func (m *meetingWire) Meet(_ context.Context, source, host netip.Addr) error {
	m.met <- [2]string{source.String(), host.String()}
	return nil
}

// TestMeetGateways has a link meet its gateways, again after they have changed, and after
// an address has begun to use the wire.
func TestMeetGateways(t *testing.T) {
	wire := &meetingWire{met: make(chan [2]string)}
	l := New(&net.Interface{Index: 2, Name: "eth0", HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 0, 1}}, wire)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { l.meetGateways(ctx); ended <- nil }()

	set := func(id netif.Identity) {
		state, _ := l.state.Get()
		state.Identity = id
		l.state.Set(state)
	}
	both := [][2]string{{"10.0.0.11", "10.0.0.254"}, {"fe80::11", "fe80::254"}}
	id := netif.Identity{
		Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.11/24")}, LinkLocal: netip.MustParseAddr("fe80::11"),
		Gateway: netip.MustParseAddr("10.0.0.254"), Gateway6: netip.MustParseAddr("fe80::254"),
	}
	set(id)
	require.ElementsMatch(t, both, [][2]string{<-wire.met, <-wire.met})
	l.used.Set()
	require.ElementsMatch(t, both, [][2]string{<-wire.met, <-wire.met})
	id.Gateway6 = netip.Addr{}
	set(id)
	require.Equal(t, both[0], <-wire.met)
	id.Addrs = nil // there is no address to ask from
	set(id)
	cancel()
	require.NoError(t, <-ended)
}

// All addresses of a link share one look at who was heard.
func TestHeardNobodyIsCached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newHeardWire()
		assert.True(t, f.link.HeardNobody())
		f.heardAt = time.Now()
		time.Sleep(isolatedAfter/4 - 1)
		assert.True(t, f.link.HeardNobody())
		time.Sleep(time.Nanosecond)
		assert.False(t, f.link.HeardNobody())
	})
}

func TestASlowLookServesThoseThatHaveWaited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newHeardWire()
		f.lookTakes = isolatedAfter / 2
		var addresses sync.WaitGroup
		for range 10 {
			addresses.Go(func() { f.link.HeardNobody() })
		}
		addresses.Wait()
		assert.Equal(t, f.lookTakes, time.Since(f.born))
	})
}

// heardWire is the wire of a link that last heard a station at heardAt.
type heardWire struct {
	Wire
	link          *Link
	born, heardAt time.Time
	lookTakes     time.Duration
}

func newHeardWire() *heardWire {
	w := &heardWire{born: time.Now()}
	w.link = New(&net.Interface{}, w)
	return w
}

func (w *heardWire) LastHeard() time.Time {
	time.Sleep(w.lookTakes)
	return w.heardAt
}
