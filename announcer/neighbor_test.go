package announcer

import (
	"context"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// While one request is under way, all that come share the next.
func TestRequestShared(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		peer := newStation(peerMAC, peerAddr)
		peer.delay = time.Millisecond
		sock.connect(t, peer)
		n := w.neighbors.of(peerHost, source)
		require.Same(t, n, w.neighbors.of(Host{Addr: peerAddr, MACs: peerHost.MACs}, source))
		require.NotSame(t, n, w.neighbors.of(Host{Addr: peerAddr}, source))
		require.NotSame(t, n, w.neighbors.of(peerHost, thirdAddr))

		start := time.Now()
		var askers sync.WaitGroup
		var mu sync.Mutex
		requests := map[*neighborRequest]int{}
		for i := range 50 {
			askers.Go(func() {
				if i > 0 {
					time.Sleep(time.Millisecond / 2)
				}
				called := time.Now()
				e, err := w.neighbors.request(t.Context(), w.sender.budget.NoFrames(), n, 0)
				require.NoError(t, err)
				require.False(t, e.at.Before(called))
				<-e.heard
				mu.Lock()
				defer mu.Unlock()
				requests[e]++
			})
		}
		askers.Wait()
		require.Equal(t, 2*time.Millisecond, time.Since(start))
		require.Len(t, requests, 2)
		require.Equal(t, 2, peer.count(peerAddr))
		for _, f := range sock.frames() {
			require.Equal(t, peerMAC, f.to)
			require.Equal(t, source, f.SenderIP)
		}
		require.Equal(t, reply{at: time.Now(), asked: start.Add(time.Millisecond), flushed: start.Add(time.Millisecond), mac: peerMAC}, n.lastReply())
		require.Equal(t, peerMAC, w.neighbors.lastMAC(peerAddr))
		require.False(t, n.waiting())
	})
}

// A silent host delays the next request by 2 ms only. An answer belongs to the oldest
// request without one that is younger than a second.
func TestRequestUnanswered(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		n := w.neighbors.of(peerHost, source)
		start := time.Now()
		var requests []*neighborRequest
		for i := range 6 {
			e, err := w.neighbors.request(t.Context(), w.sender.budget.NoFrames(), n, 0)
			require.NoError(t, err)
			require.Equal(t, time.Duration(i)*requestSpacing, e.at.Sub(start))
			requests = append(requests, e)
		}
		require.True(t, n.waiting())
		answer := func(mac net.HardwareAddr) {
			sock.in <- received{frame: Inbound{Received: time.Now(), Payload: newStation(mac).reply(sentFrame{Packet: sock.frames()[0].Packet})}}
			synctest.Wait()
		}
		answer(thirdMAC)
		answer(broadcast)
		for _, e := range requests {
			require.False(t, e.answered(), "not from the host")
		}
		time.Sleep(time.Until(start.Add(maxAnswer)))
		answer(peerMAC)
		require.False(t, requests[0].answered(), "it counts as lost")
		require.True(t, requests[1].answered())
		require.False(t, requests[2].answered())
		time.Sleep(answerWindow)
		answer(peerMAC)
		require.False(t, requests[2].answered())
		require.False(t, n.waiting())
	})
}

// A host that never answers is asked for as long as it owns an address: nothing may pile up.
func TestRequestsToSilentHost(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- w.CheckHost(ctx, checkConfig(), func(HostState) {}) }()
		time.Sleep(time.Minute)
		cancel()
		require.NoError(t, <-ended)
		require.Greater(t, len(sock.frames()), 1000)
		require.LessOrEqual(t, len(w.neighbors.of(peerHost, source).underWay), int(maxAnswer/checkInterval))
	})
}

// The caller that was to send a request for others ends before its turn.
func TestRequestAbandoned(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		n := w.neighbors.of(peerHost, source)
		err := w.neighbors.requestOne(t.Context(), n, 0)
		require.NoError(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		first := make(chan error, 1)
		go func() {
			err := w.neighbors.requestOne(ctx, n, 0)
			first <- err
		}()
		synctest.Wait()
		second := make(chan error, 1)
		go func() {
			err := w.neighbors.requestOne(t.Context(), n, 0)
			second <- err
		}()
		synctest.Wait()
		cancel()
		require.Error(t, <-first)
		require.ErrorIs(t, <-second, errAbandoned)
		err = w.neighbors.requestOne(t.Context(), n, 0)
		require.NoError(t, err, "the next one is sent")

		sock.failWith(unix.ENOBUFS)
		err = w.neighbors.requestOne(t.Context(), n, 0)
		require.ErrorIs(t, err, ErrNotSent)
		sock.failWith(nil)
		err = w.neighbors.requestOne(t.Context(), n, 0)
		require.NoError(t, err)
	})
}

// A host whose interfaces come and go is a new one each time. One that is asked stays.
func TestChangingNeighbors(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		sock.connect(t, newStation(peerMAC, peerAddr))
		asked := w.neighbors.of(peerHost, source)
		for i := range byte(100) {
			w.neighbors.of(Host{Addr: peerAddr, MACs: []net.HardwareAddr{peerMAC, {2, 0, 0, 1, 0, i}}}, source)
			time.Sleep(time.Minute)
			err := w.neighbors.requestOne(t.Context(), asked, 0)
			require.NoError(t, err)
		}
		all := w.neighbors.byAddr[neighborAddr{peerAddr, source}]
		require.Contains(t, all, asked)
		require.Less(t, len(all), 20)
	})
}
