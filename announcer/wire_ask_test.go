package announcer

import (
	"context"
	"net/netip"
	"testing"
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
