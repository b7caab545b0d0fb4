package announcer

import (
	"context"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func TestAnswers(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		s := arrange(t, w, sock)
		require.True(t, w.Answers(t.Context(), source, peerHost))
		s.peer.die(true)
		time.AfterFunc(time.Millisecond, func() { sock.probe(vip, peerMAC) })
		require.False(t, w.Answers(t.Context(), source, peerHost), "neither an earlier answer nor another frame counts")
		require.True(t, w.Answers(t.Context(), source, Host{}), "it cannot be asked")
		sock.failWith(unix.ENOBUFS)
		require.True(t, w.Answers(t.Context(), source, peerHost), "no frame can be sent")
	})
}

// A new share allows no request for longer than the caller waits.
func TestAnswersWithoutAFrameOfTheBudget(t *testing.T) {
	for name, tt := range map[string]struct {
		arrange func(pingScene)
		answers bool
	}{
		"dead": {func(s pingScene) { s.peer.die(true) }, false},
		"a ping gets lost": {func(s pingScene) {
			began := time.Now()
			s.pings.filter(s.peer, func(netip.Addr, bool) bool { return time.Now().After(began) })
		}, true},
		"known to drop pings": {func(s pingScene) {
			s.pings.filter(s.peer, dropAll)
			s.wire.neighbors.of(peerHost, source).pings.drops = true
		}, true},
	} {
		inCappedScene(t, threeHosts, func(t *testing.T, s pingScene) {
			tt.arrange(s)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			require.Equal(t, tt.answers, s.wire.Answers(ctx, source, peerHost), name)
		})
	}
}

func TestUnanswered(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		s := arrange(t, w, sock)
		require.False(t, w.Unanswered(t.Context(), source, peerHost))
		s.peer.die(true)
		require.True(t, w.Unanswered(t.Context(), source, peerHost), "an earlier answer does not count")
		require.False(t, w.Unanswered(t.Context(), source, Host{}), "it cannot be asked")

		time.AfterFunc(time.Millisecond, func() { sock.probe(vip, peerMAC) })
		require.False(t, w.Unanswered(t.Context(), source, peerHost), "any frame is a sign of life")
		time.AfterFunc(time.Millisecond, func() { w.sender.refused.Store(new(time.Now())) })
		require.True(t, w.Unanswered(t.Context(), source, peerHost), "the kernel refuses a frame for another address")
		sock.failWith(unix.ENOBUFS)
		require.False(t, w.Unanswered(t.Context(), source, peerHost), "no frame can be sent")
	})
}

// Only a witness counts, also one that has just answered somebody else.
func TestHears(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		s := arrange(t, w, sock)
		witness := Witnesses{Gateway: gatewayHost}
		require.True(t, w.Hears(t.Context(), source, witness))
		asked := s.gateway.count(gatewayAddr)
		require.True(t, w.Hears(t.Context(), source, witness))
		require.Equal(t, asked, s.gateway.count(gatewayAddr), "it has answered")
		s.gateway.die(true)
		time.Sleep(time.Second)
		time.AfterFunc(time.Millisecond, func() { sock.announce(vip, peerMAC) })
		require.False(t, w.Hears(t.Context(), source, witness))
		sock.failWith(unix.ENOBUFS)
		require.True(t, w.Hears(t.Context(), source, witness), "no frame can be sent")
	})
}

func TestHearsTheOnlyLivingMember(t *testing.T) {
	for dead, silentRounds := range map[byte]int{4: 0, 19: 0, 30: 1} {
		inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
			arrange(t, w, sock)
			var members []Host
			for i := range dead {
				members = append(members, Host{Addr: netip.AddrFrom4([4]byte{203, 0, 113, i}), MACs: []net.HardwareAddr{{2, 0, 0, 0, 9, i}}})
			}
			members = append(members, thirdHost)
			for round := range 5 {
				time.Sleep(time.Second)
				require.Equal(t, round >= silentRounds, w.Hears(t.Context(), source, Witnesses{Others: members}), "%d dead, round %d", dead, round)
			}
		})
	}
}

// TestMeet meets a gateway that comes later. Until then it is asked ever more rarely.
func TestMeet(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		s := arrange(t, w, sock)
		s.gateway.die(true)
		met := make(chan error, 1)
		go func() { met <- w.Meet(t.Context(), source, gatewayAddr) }()
		synctest.Sleep(time.Second)
		require.Equal(t, 7, s.gateway.count(gatewayAddr), "at 0, 10, 30, 70, 150, 310 and 630 ms")
		require.Nil(t, w.neighbors.lastMAC(gatewayAddr))
		s.gateway.die(false)
		require.NoError(t, <-met)
		require.Equal(t, gatewayMAC, w.neighbors.lastMAC(gatewayAddr))
		require.Equal(t, 8, s.gateway.count(gatewayAddr))

		require.NoError(t, w.Meet(t.Context(), source, gatewayAddr))
		require.Equal(t, 8, s.gateway.count(gatewayAddr), "it is known")
		require.ErrorIs(t, w.Meet(t.Context(), source, vip6), errUnsupportedFamily)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		require.ErrorIs(t, w.Meet(ctx, source, otherVIP), context.Canceled)
	})
}

func TestFlushed(t *testing.T) {
	const queue = 150 * time.Millisecond
	inPingScene(t, func(t *testing.T, s pingScene) {
		s.gateway.delay = queue
		defer s.askedByOthers(t, gatewayHost)()
		time.Sleep(queue)
		takes := func(ws Witnesses) time.Duration {
			began := time.Now()
			for !s.wire.Flushed(t.Context(), source, ws, began) && time.Since(began) < time.Second {
				time.Sleep(minRound)
			}
			return time.Since(began)
		}
		require.InDelta(t, queue, takes(Witnesses{Gateway: gatewayHost}), float64(answerWindow), "earlier requests do not count")
		s.peer.die(true)
		require.Less(t, takes(Witnesses{Gateway: gatewayHost, Others: []Host{peerHost, thirdHost}}), 2*answerWindow, "any station will do")
		require.GreaterOrEqual(t, takes(Witnesses{Others: []Host{peerHost}}), time.Second)
		require.Zero(t, takes(Witnesses{Gateway: Host{Addr: otherVIP}}), "it has never answered")
	})
}

// A member that is also the gateway is asked in both roles. An answer in one must not count for a later request in the other.
func TestFlushedByAMemberThatIsTheGateway(t *testing.T) {
	const queue = 150 * time.Millisecond
	asGateway := Host{Addr: peerAddr}
	for _, asked := range [][]Host{{asGateway}, {peerHost}, {asGateway, peerHost}} {
		inPingScene(t, func(t *testing.T, s pingScene) {
			s.peer.delay = queue
			defer s.askedByOthers(t, asked...)()
			time.Sleep(2 * queue)
			both, began := Witnesses{Gateway: asGateway, Others: []Host{peerHost}}, time.Now()
			for !s.wire.Flushed(t.Context(), source, both, began) && time.Since(began) < time.Second {
				time.Sleep(minRound)
			}
			require.InDelta(t, queue, time.Since(began), float64(answerWindow), "%v", asked)
		})
	}
}

// A host with two interfaces on the segment answers a broadcast twice.
func TestFlushedDespiteASurplusAnswer(t *testing.T) {
	inPingScene(t, func(t *testing.T, s pingScene) {
		s.third.set(peerAddr, true)
		ws, began := Witnesses{Others: []Host{{Addr: peerAddr}}}, time.Now()
		require.False(t, s.wire.Flushed(t.Context(), source, ws, began))
		time.Sleep(answerWindow)
		require.True(t, s.wire.Flushed(t.Context(), source, ws, began))
	})
}

// A witness that is rarely asked may have seemed slow just after a stall. That must not delay every later silence.
func TestAwaitSlowIgnoresAnOldAnswerTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for age, waits := range map[time.Duration]bool{time.Second: true, time.Minute: false} {
			now := time.Now()
			quick := &neighbor{stopwatch: stopwatch{roundTrip: time.Millisecond, measured: now}}
			slow := &neighbor{reply: reply{asked: now.Add(-age - maxAnswer/2), at: now.Add(-age)}}
			quick.mu.receiver, slow.mu.receiver = &receiver{}, &receiver{}
			awaitSlow(t.Context(), []*neighbor{quick, slow}, func() bool { return false })
			require.Equal(t, waits, time.Since(now) > 0, "after %s", age)
		}
	})
}
