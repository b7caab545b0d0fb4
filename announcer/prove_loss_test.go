package announcer

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// A silence counts only when all its frames are read.
func TestProveWhileTheReaderIsBacklogged(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		s := arrange(t, w, sock)
		s.peer.die(true)
		sock.setBacklogged(true)
		s.after(time.Second, func() { sock.setBacklogged(false) })
		start := time.Now()
		s.prove(t, peerConfig())
		require.WithinRange(t, time.Now(), start.Add(time.Second), start.Add(time.Second+answerWindow))
	})
}

// A timer is late if its process was paused, or its machine. Frames may have got lost, and no witness would show it.
func TestProveLateTimer(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		sock.onSend = func(sentFrame) { time.Sleep(answerWindow + maxLate + 1) }
		proof, err := w.Prove(t.Context(), ProofConfig{Addr: vip, Timeout: time.Minute})
		require.NoError(t, err, "a process that is always late must finish too")
		require.Greater(t, proof.Took, time.Minute)
	})
}

func TestProveWhileSendingFails(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		s := arrange(t, w, sock)
		start := time.Now()
		sock.failWith(unix.ENETDOWN)
		_, err := w.Prove(t.Context(), peerConfig())
		require.ErrorIs(t, err, ErrNotSent)
		require.ErrorIs(t, err, unix.ENETDOWN)
		require.Equal(t, maxUnsent, time.Since(start))

		s.after(305*time.Millisecond, func() { sock.failWith(nil) })
		start = time.Now()
		s.prove(t, peerConfig())
		require.Greater(t, time.Since(start), 305*time.Millisecond)
		require.Less(t, time.Since(start), 330*time.Millisecond)
	})
}

// On a link that loses 5 % in each direction, an address that the owner has is never
// proved to be free.
func TestProveNeverFalse(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		s := arrange(t, w, sock)
		s.peer.set(vip, true)
		s.peer.loss = 0.05
		w.neighbors.losses = losses{}
		for range 6000 { // what a host check has measured
			w.neighbors.losses.add(peerMAC, s.peer.loses(), time.Now())
		}
		require.GreaterOrEqual(t, proofRounds(w.neighbors.losses.loss(peerMAC, time.Now())), 9)
		c := peerConfig()
		c.Timeout = 10 * time.Millisecond
		for i := range 10_000 {
			_, err := w.Prove(t.Context(), c)
			require.ErrorAs(t, err, new(*InUseError), "run %d", i)
			sock.forget()
		}
	})
}

// The same link, and an address that was let go: the proof comes all the same.
func TestProveOnLossyLink(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		s := arrange(t, w, sock)
		s.peer.loss = 0.05
		w.neighbors.losses = losses{}
		for range 100 {
			require.Equal(t, ProvedByAnswer, s.prove(t, peerConfig()).By)
		}
	})
}
