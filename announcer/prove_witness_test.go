package announcer

import (
	"context"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A witness that has answered before must answer. After the timeout nobody needs to.
func TestProveGatewayFallsSilent(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		s := arrange(t, w, sock)
		c := peerConfig()
		c.Witnesses.Others = []Host{thirdHost} // never counts, because the gateway has answered
		s.peer.die(true)
		require.Equal(t, ProvedByWitness, s.prove(t, c).By)
		s.gateway.die(true)
		start := time.Now()
		require.Equal(t, ProvedBySilence, s.prove(t, c).By)
		require.InDelta(t, time.Second+UnmeasuredSilence, time.Since(start), float64(answerWindow))

		// It answers again meanwhile.
		time.Sleep(maxAnswer) // or its answers would go to the requests of the last proof
		start = time.Now()
		s.after(305*time.Millisecond, func() { s.gateway.die(false) })
		require.Equal(t, ProvedByWitness, s.prove(t, c).By)
		require.InDelta(t, (305*time.Millisecond + UnmeasuredSilence).Seconds(), time.Since(start).Seconds(), maxRound.Seconds())
	})
}

// alwaysLate holds each window up, after the gateway was asked at its MAC.
func (s *scene) alwaysLate() {
	answer := s.sock.onSend
	s.sock.onSend = func(f sentFrame) {
		answer(f)
		if f.to.String() == gatewayMAC.String() {
			time.Sleep(2 * answerWindow)
		}
	}
}

// An owner that answers after late windows has misled as much as after others.
func TestProveMisledWhileLate(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		s, c := arrange(t, w, sock), peerConfig()
		require.NoError(t, w.Meet(t.Context(), source, gatewayAddr))
		s.peer.set(vip, true)
		frames, answer := 0, sock.onSend
		sock.onSend = func(f sentFrame) {
			if f.to.String() == peerMAC.String() {
				frames++
			}
			s.peer.die(frames != 5) // two frames a round: it answers the probe of the third
			answer(f)
		}
		s.alwaysLate()
		c.Timeout = time.Minute
		require.GreaterOrEqual(t, s.prove(t, c).Took, distrustFor)
	})
}

// On a host that is short of CPU, every window ends late. With a witness, that does not matter.
func TestProveWhileAlwaysLate(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*scene)
		proved bool
	}{
		"the owner is dead":         {func(s *scene) { s.peer.die(true) }, true},
		"no witness answers either": {func(s *scene) { s.peer.die(true); s.gateway.die(true) }, false},
		"most answers get lost": {func(s *scene) {
			s.peer.set(vip, true)
			s.peer.set(peerAddr, false)
			probes, answer := 0, s.sock.onSend
			s.sock.onSend = func(f sentFrame) {
				if f.to.String() == peerMAC.String() {
					probes++
				}
				s.peer.die(probes%(2*silentProbes) != 1) // two frames a round
				answer(f)
			}
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
				s, c := arrange(t, w, sock), peerConfig()
				require.NoError(t, w.Meet(t.Context(), source, gatewayAddr))
				test.change(s)
				s.alwaysLate()
				c.Timeout = time.Minute
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
				defer cancel()
				proof, err := w.Prove(ctx, c)
				if !test.proved {
					require.ErrorIs(t, err, context.DeadlineExceeded)
					return
				}
				require.NoError(t, err)
				require.Equal(t, ProvedByWitness, proof.By)
				require.Equal(t, silentProbes+1, proof.Rounds)
			})
		})
	}
}

// A witness is asked by broadcast until its MAC is known, and when it is silent there.
func TestProveLearnsTheWitness(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		s := arrange(t, w, sock)
		s.peer.die(true)
		s.prove(t, peerConfig())
		require.Len(t, sock.sentTo(broadcast, gatewayAddr), 1)
		require.Len(t, sock.sentTo(gatewayMAC, gatewayAddr), 8)

		backup := newStation(net.HardwareAddr{0x02, 0, 0, 0, 0, 0xfd}, gatewayAddr)
		sock.connect(t, s.peer, backup)
		s.prove(t, peerConfig())
		require.Len(t, sock.sentTo(gatewayMAC, gatewayAddr), 9)
		require.Len(t, sock.sentTo(broadcast, gatewayAddr), 2)
		require.Len(t, sock.sentTo(backup.mac, gatewayAddr), 8)
	})
}

// The gateway answers with the MAC of an owner: it is the watched host.
func TestProveGatewayIsTheOwner(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		s := arrange(t, w, sock)
		s.gateway.from = peerMAC
		s.peer.die(true)
		require.Equal(t, ProvedBySilence, s.prove(t, peerConfig()).By)
	})
}

// An owner that has let the address go bears witness for the silence of another one.
func TestProveOwnerBearsWitness(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		s := arrange(t, w, sock)
		s.gateway.die(true)
		s.peer.die(true)
		c := peerConfig()
		c.Owners = []Host{peerHost, thirdHost}
		c.Witnesses.Others = []Host{peerHost, thirdHost}
		c.Timeout = time.Minute
		require.Equal(t, ProvedByWitness, s.prove(t, c).By)

		// It falls silent too: the network may be dead, and the other one alive. Nothing is
		// proved until it is heard again, and the other one has let go.
		s.third.die(false)
		s.after(20*time.Millisecond, func() { s.third.die(true) })
		s.after(2*time.Second, func() {
			s.third.die(false)
			s.peer.die(false)
			s.peer.set(vip, true)
		})
		s.after(3*time.Second, func() { s.peer.set(vip, false) })
		began := time.Now()
		require.Equal(t, ProvedByAnswer, s.prove(t, c).By)
		require.Greater(t, time.Since(began), 3*time.Second)
	})
}

// A member whose port leads elsewhere does not answer, and did not when the owner still did.
func TestProveWithoutAMemberThatWasAway(t *testing.T) {
	for _, test := range []struct {
		away time.Duration // before the owner falls silent
		by   time.Duration
	}{{awayBefore + time.Second, UnmeasuredSilence}, {awayBefore / 2, time.Minute + UnmeasuredSilence}, {0, time.Minute + UnmeasuredSilence}} {
		inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
			s, c := arrange(t, w, sock), checkConfig()
			s.gateway.die(true)
			_, stop := s.check(t, c)
			measured(t, w, checkInterval, func() {
				time.Sleep(time.Minute)
				s.third.die(true)
				time.Sleep(test.away)
				s.peer.die(true)
				time.Sleep(minRound) // its last answer
				proof := peerConfig()
				proof.Witnesses.Others, proof.Timeout = []Host{thirdHost}, time.Minute
				began := time.Now()
				require.Equal(t, ProvedBySilence, s.prove(t, proof).By)
				require.InDelta(t, test.by.Seconds(), time.Since(began).Seconds(), 0.2, test.away)
			})
			stop()
		})
	}
}

// An owner that nobody knew has answered the first broadcast, and then the switch stalls. Its silence
// proves nothing, or its next answers would be taken for those of the switch.
func TestProveStallAfterTheFirstAnswer(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		s := arrange(t, w, sock)
		s.prove(t, peerConfig()) // has met the gateway
		s.peer.set(vip, true)
		stall := func(on bool) func() {
			return func() { s.peer.die(on); s.gateway.die(on) }
		}
		s.after(5*time.Millisecond, stall(true))
		s.after(300*time.Millisecond, stall(false))
		s.after(600*time.Millisecond, func() { s.peer.set(vip, false) })
		c := peerConfig()
		c.Owners, c.Timeout = nil, time.Minute
		began := time.Now()
		s.prove(t, c)
		require.GreaterOrEqual(t, time.Since(began), 600*time.Millisecond)
	})
}

func TestProveSaysWhatItWaitsFor(t *testing.T) {
	inEachScene(t, func(t *testing.T, s pingScene) {
		var waits []ProofWait
		c := peerConfig()
		c.Timeout, c.Waiting = time.Hour, func(w ProofWait) { waits = append(waits, w) }
		s.peer.set(vip, true)
		s.after(3*time.Second, func() { s.peer.die(true); s.gateway.die(true) })
		s.after(10*time.Second, func() { s.gateway.die(false) })
		s.prove(t, c)
		rounds := WaitsForRounds
		if s.wire.sender.budget.Limited() {
			rounds = WaitsForBudget
		}
		require.Equal(t, []ProofWait{rounds, WaitsForRelease, WaitsForWitness, rounds}, slices.Compact(waits))
	})
}
