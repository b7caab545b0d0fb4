package announcer

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/announcer/internal/frame"
	"github.com/consul-vip/consul-vip/internal/lib/liveness"
)

// The reader may wait for frames for ever, but not for this host.
func TestTheReaderIsStuck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		loops, release, sock := liveness.New(), make(chan struct{}), newFakeSocket()
		w := New(sock, ourMAC, IPv4, Options{
			Loop: loops.Add("wire"),
			Own:  func(net.HardwareAddr) (bool, error) { <-release; return false, nil },
		})
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- w.Run(ctx) }()
		defer w.Listen(vip).Close()
		time.Sleep(time.Hour)
		require.Empty(t, loops.Stuck())

		sock.announce(vip, peerMAC)
		time.Sleep(time.Minute)
		require.Equal(t, []liveness.Stuck{{Name: "wire", Late: time.Minute - dispatchLimit}}, loops.Stuck())
		close(release)
		synctest.Wait()
		require.Empty(t, loops.Stuck())
		cancel()
		require.NoError(t, <-ended)
	})
}

func TestWaitingClaimsShareALookup(t *testing.T) {
	var lookups atomic.Int64
	own := func(net.HardwareAddr) (bool, error) { lookups.Add(1); return false, nil }
	inBubble(t, Options{Own: own}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		defer w.Listen(vip).Close()
		waiting := Inbound{Received: time.Now(), Payload: frame.ARP.Announcements(peerMAC, vip, false)[0].Payload}
		time.Sleep(time.Millisecond)
		for range 200 {
			sock.in <- received{frame: waiting}
		}
		synctest.Wait()
		require.EqualValues(t, 1, lookups.Load())

		sock.announce(vip, peerMAC)
		synctest.Wait()
		require.EqualValues(t, 2, lookups.Load(), "an interface may have got the MAC since")
	})
}

// No goroutine waits for the answer to a ping, so each way to look for it must read the socket.
func TestAnUnreadPingCounts(t *testing.T) {
	for name, answered := range map[string]func(*Wire, *neighbor, *pinger) bool{
		"as a frame":      func(w *Wire, _ *neighbor, _ *pinger) bool { return !w.receiver.heard.from(peerMAC).IsZero() },
		"as an answer":    func(_ *Wire, n *neighbor, _ *pinger) bool { return !n.lastSeen().IsZero() },
		"as a round trip": func(_ *Wire, n *neighbor, _ *pinger) bool { return n.answerTime() > 0 },
		"in a count":      func(_ *Wire, _ *neighbor, g *pinger) bool { return g.count() > 0 },
	} {
		inPingScene(t, func(t *testing.T, s pingScene) {
			ns := s.wire.neighbors
			n, g := ns.of(peerHost, source), ns.newPinger(peerHost)
			defer ns.countAnswers(peerAddr, g)()
			require.False(t, answered(s.wire, n, g), name)
			ns.ping(n)
			time.Sleep(time.Millisecond)
			require.False(t, s.pings.Idle(), "the answer waits in the socket")
			require.True(t, answered(s.wire, n, g), name)
		})
	}
}
