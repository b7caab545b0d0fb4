package announcer

import (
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
