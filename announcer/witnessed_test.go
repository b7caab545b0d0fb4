package announcer

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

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
