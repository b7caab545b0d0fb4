package announcer

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/internal/liveness"
)

// The reader may wait for frames for ever, but not for this host.
func TestTheReaderIsStuck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		loops, release, sock := liveness.New(), make(chan struct{}), newFakeSocket()
		w := New(sock, ourMAC, IPv4, Options{
			Loop: loops.Add("wire"),
			Own:  func(net.HardwareAddr) (bool, error) { <-release; return false, nil },
		})
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- w.Run(ctx) }()
		defer w.Listen(vip).Close()
		time.Sleep(time.Hour)
		require.Empty(t, loops.Stuck())

		sock.announce(vip, peerMAC)
		time.Sleep(time.Minute)
		require.Equal(t, []liveness.Stuck{{Name: "wire", Late: time.Minute - dispatchLimit}}, loops.Stuck())
		close(release)
		synctest.Wait()
		require.Empty(t, loops.Stuck())
		cancel()
		require.NoError(t, <-ended)
	})
}
