package announcer

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestLastProbed(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		h := w.Handover(vip)
		defer h.Close()
		sock.nonceProbe(vip, peerMAC, Nonce{1})
		sock.probe(vip, ourMAC)
		sock.probe(peerAddr, peerMAC)
		synctest.Wait()
		require.Zero(t, h.LastProbed(), "a handover's frame, this host's own probe, another address")

		time.Sleep(time.Millisecond)
		sock.probe(vip, peerMAC)
		synctest.Wait()
		require.Equal(t, time.Now(), h.LastProbed())
	})
}
