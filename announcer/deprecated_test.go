package announcer

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const lossInterval = 25 * time.Millisecond

// measure measures the loss of a host until stop is called.
func (s *scene) measure(t *testing.T, h Host) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- s.wire.MeasureLoss(ctx, source, h, lossInterval) }()
	return func() {
		cancel()
		require.NoError(t, <-ended)
	}
}

func TestMeasureLoss(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		s := arrange(t, w, sock)
		w.neighbors.losses = losses{}
		defer s.measure(t, peerHost)()
		rounds := func() int { return proofRounds(w.neighbors.losses.loss(peerMAC, time.Now())) }
		askedIn := func(d time.Duration) int {
			sock.forget()
			time.Sleep(d)
			return len(sock.sentTo(peerMAC, peerAddr))
		}
		require.Len(t, sock.frames(), askedIn(0))
		require.Equal(t, 9, rounds(), "nothing is known yet")
		require.InDelta(t, 120, askedIn(3*time.Second), 1)
		require.Equal(t, 6, rounds())
		time.Sleep(13 * time.Second)
		require.Equal(t, 4, rounds())
		require.InDelta(t, 10, askedIn(time.Second), 1, "that is enough")
		time.Sleep(time.Minute)
		require.Equal(t, 4, rounds())

		s.peer.die(true)
		require.LessOrEqual(t, askedIn(time.Minute), 80, "a host that is away is asked rarely")
		s.peer.die(false)
		time.Sleep(20 * time.Second)
		samples, misses := w.neighbors.losses.count(peerMAC, time.Now())
		require.Zero(t, misses, "those of its death are more than a minute old")
		require.Greater(t, samples, enoughSamples)
		s.peer.die(true)
		time.Sleep(10 * time.Second)
		_, misses = w.neighbors.losses.count(peerMAC, time.Now())
		require.Equal(t, maxMissed, misses, "its silence is no loss")
	})
}

func TestMeasureLossyLink(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		s := arrange(t, w, sock)
		w.neighbors.losses = losses{}
		s.peer.loss = 0.02
		defer s.measure(t, peerHost)()
		time.Sleep(2 * time.Minute)
		require.InDelta(t, 0.04, w.neighbors.losses.loss(peerMAC, time.Now()), 0.025)
	})
}

// A host check asks often enough: its answers tell how many frames get lost.
func TestMeasureLossOfACheckedHost(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		s := arrange(t, w, sock)
		w.neighbors.losses = losses{}
		defer s.measure(t, peerHost)()
		_, stop := s.check(t, checkConfig())
		time.Sleep(5 * time.Second)
		sock.forget()
		time.Sleep(10 * time.Second)
		const perSecond = int(time.Second / checkInterval)
		require.InDelta(t, 10*perSecond, len(sock.sentTo(peerMAC, peerAddr)), 2)
		samples, misses := w.neighbors.losses.count(peerMAC, time.Now())
		require.InDelta(t, 15*perSecond, samples, float64(2*perSecond))
		require.Zero(t, misses)

		stop()
		sock.forget()
		time.Sleep(10 * time.Second)
		require.NotEmpty(t, sock.sentTo(peerMAC, peerAddr), "now the measurement asks")
	})
}

func TestMeasureLossOfACheckedHostOnALossyLink(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		s := arrange(t, w, sock)
		w.neighbors.losses = losses{}
		s.peer.loss = 0.05
		_, stop := s.check(t, checkConfig())
		defer stop()
		time.Sleep(time.Minute)
		require.InDelta(t, 0.1, w.neighbors.losses.loss(peerMAC, time.Now()), 0.05, "of requests and answers")
	})
}

// A frame that was not sent, or waits unread, is not lost.
func TestMeasureLossWithoutKnowing(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		s := arrange(t, w, sock)
		w.neighbors.losses = losses{}
		sock.failWith(net.ErrClosed)
		defer s.measure(t, peerHost)()
		time.Sleep(time.Second)
		sock.failWith(nil)
		s.peer.die(true)
		sock.setBacklogged(true)
		time.Sleep(time.Second)
		samples, _ := w.neighbors.losses.count(peerMAC, time.Now())
		require.Zero(t, samples)
	})
}

// A hundred measurements stay within the rate.
func TestMeasureLossMany(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		s := arrange(t, w, sock)
		for i, addr := range manyVIPs(100) {
			defer s.measure(t, Host{Addr: addr, MACs: []net.HardwareAddr{{0x02, 1, 0, 0, 0, byte(i)}}})()
		}
		time.Sleep(time.Second)
		sock.forget()
		time.Sleep(time.Second)
		require.LessOrEqual(t, len(sock.frames()), lossRate)
		require.Greater(t, len(sock.frames()), lossRate/4)
	})
}

func TestMeasureLossEnds(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		s := arrange(t, w, sock)
		require.ErrorIs(t, w.MeasureLoss(t.Context(), source, Host{Addr: vip6, MACs: peerHost.MACs}, lossInterval), ErrUnsupportedFamily)
		require.ErrorIs(t, w.MeasureLoss(t.Context(), vip6, peerHost, lossInterval), ErrUnsupportedFamily)
		require.Error(t, w.MeasureLoss(t.Context(), source, Host{Addr: peerAddr}, lossInterval))
		require.Error(t, w.MeasureLoss(t.Context(), source, peerHost, 0))
		s.measure(t, peerHost)()
		require.Zero(t, w.neighbors.measured.Load())
		time.AfterFunc(time.Second, func() { w.sender.pacer.Close(ErrClosed) })
		require.ErrorIs(t, w.MeasureLoss(t.Context(), source, peerHost, lossInterval), ErrClosed)
	})
}

// TestWitnessed has nobody answer, and the process stand still for its first questions: only
// silence while it runs says that nobody is there.
func TestWitnessed(t *testing.T) {
	witness := Witnesses{Gateway: gatewayHost}
	for name, test := range map[string]struct {
		paused int // how many questions
		heard  int // after how many; 0: never
		want   bool
		took   time.Duration
	}{
		"nobody":              {0, 0, false, askWindows * answerWindow},
		"an answer":           {0, 3, true, 3 * answerWindow},
		"after pauses":        {askWindows, askWindows + 1, true, askWindows*(time.Second+answerWindow) + answerWindow},
		"always late, nobody": {1000, 0, false, maxAskWindows * (time.Second + answerWindow)},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
				asked := 0
				sock.onSend = func(sentFrame) {
					asked++
					if asked <= test.paused {
						time.Sleep(time.Second)
					}
					if asked == test.heard {
						go sock.announce(vip, peerMAC)
					}
				}
				began := time.Now()
				require.Equal(t, test.want, w.Witnessed(t.Context(), source, witness))
				require.Equal(t, test.took, time.Since(began))
			})
		})
	}
}

// The caller of Witnessed refreshes the lifetimes of addresses.
func TestCappedWitnessedDoesNotWait(t *testing.T) {
	inCappedScene(t, threeHosts, func(t *testing.T, s pingScene) {
		ws := Witnesses{Gateway: gatewayHost}
		require.True(t, s.wire.Witnessed(t.Context(), source, ws))
		s.gateway.die(true)
		time.Sleep(time.Second)
		began := time.Now()
		require.False(t, s.wire.Witnessed(t.Context(), source, ws))
		require.LessOrEqual(t, time.Since(began), askWindows*answerWindow)
		require.Empty(t, s.sock.frames())
	})
}

func TestCappedWitnessedAwaitsAFirstAnswer(t *testing.T) {
	inCappedScene(t, threeHosts, func(t *testing.T, s pingScene) {
		time.Sleep(unwitnessedAfter)
		require.True(t, s.wire.Witnessed(t.Context(), source, Witnesses{Gateway: gatewayHost}))
	})
}

func TestCappedWitnessedWithoutPings(t *testing.T) {
	inCappedScene(t, threeHosts, func(t *testing.T, s pingScene) {
		ws := Witnesses{Gateway: gatewayHost, Others: []Host{thirdHost}}
		s.pings.filter(s.gateway, dropAll)
		s.pings.filter(s.third, dropAll)
		time.Sleep(2 * time.Second)
		require.True(t, s.wire.Hears(t.Context(), source, ws))
		require.Len(t, s.sock.frames(), 1)
		time.Sleep(2 * time.Second)
		require.True(t, s.wire.Witnessed(t.Context(), source, ws), "nobody was asked")
		time.Sleep(unwitnessedAfter)
		require.False(t, s.wire.Witnessed(t.Context(), source, ws))
	})
}
