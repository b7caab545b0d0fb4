package announcer

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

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
