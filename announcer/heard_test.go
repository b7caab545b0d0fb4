package announcer

import (
	"encoding/binary"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func TestHeard(t *testing.T) {
	own := func(mac net.HardwareAddr) (bool, error) { return mac.String() == secondMAC.String(), nil }
	inBubble(t, Options{Own: own}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		start := time.Now()
		require.True(t, w.LastHeard().IsZero())
		require.False(t, w.HeardSince(peerMAC, start.Add(-time.Hour)))
		for _, receive := range []func(){
			func() { sock.announce(otherVIP, peerMAC) },
			func() { sock.probe(vip, peerMAC) },
		} {
			time.Sleep(time.Second)
			at := time.Now()
			receive()
			synctest.Wait()
			require.True(t, w.HeardSince(peerMAC, at.Add(-1)))
			require.False(t, w.HeardSince(peerMAC, at))
			require.False(t, w.HeardSince(thirdMAC, start))
			require.False(t, w.HeardSince(nil, start))
			require.Equal(t, at, w.LastHeard())

			time.Sleep(time.Second)
			sock.announce(vip, ourMAC)
			sock.announce(vip, secondMAC)
			synctest.Wait()
			require.Equal(t, at, w.LastHeard(), "own frames tell nothing")
		}
	})
}

// Hosts from one image may have inner bridges with the same MAC.
func TestAnOwnMACThatACheckerHasToo(t *testing.T) {
	own := func(mac net.HardwareAddr) (bool, error) { return mac.String() == secondMAC.String(), nil }
	inBubble(t, Options{Own: own}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		clone := Host{Addr: peerAddr, MACs: []net.HardwareAddr{secondMAC, peerMAC}}
		w.receiver.requests.checked.Store(&Checked{By: []Checker{{Host: clone}}})
		sock.announce(vip, secondMAC)
		synctest.Wait()
		require.Zero(t, w.LastHeard())
	})
}

// After a flood of forged MACs nobody counts as silent.
func TestHeardForgets(t *testing.T) {
	w := New(nil, ourMAC, IPv4, Options{})
	start := time.Now()
	mac := func(i int) net.HardwareAddr {
		return binary.BigEndian.AppendUint32(net.HardwareAddr{0x02, 0}, uint32(i))
	}
	for i := range 2 * maxHeard {
		w.receiver.heard.add(mac(i), start.Add(time.Duration(i)))
	}
	require.LessOrEqual(t, len(w.receiver.heard.last), maxHeard)
	require.True(t, w.HeardSince(peerMAC, start))
	require.False(t, w.HeardSince(peerMAC, start.Add(maxHeard)))
	require.True(t, w.HeardSince(mac(2*maxHeard-1), start.Add(maxHeard)))
}

// A host that could not be asked may be back without a word.
func TestSilenceWhileFramesAreRefused(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, w *Wire, sock *fakeSocket) {
		start := time.Now()
		time.Sleep(time.Second)
		require.NoError(t, w.SendReady(t.Context(), vip, peerMAC, Nonce{}))
		require.False(t, w.HeardSince(peerMAC, start))
		sock.failWith(unix.ENOBUFS)
		require.ErrorIs(t, w.SendReady(t.Context(), vip, peerMAC, Nonce{}), ErrNotSent)
		require.True(t, w.HeardSince(peerMAC, start))
		require.False(t, w.ReceivedSince(peerMAC, start))
		require.False(t, w.HeardSince(peerMAC, time.Now()))
		require.Zero(t, w.LastHeard())
	})
}

// The ping reader may be far behind the other one.
func TestHeardNeverGoesBack(t *testing.T) {
	h := heard{mu: pollingMutex{receiver: &receiver{}}}
	now := time.Now()
	h.add(peerMAC, now)
	h.add(peerMAC, now.Add(-time.Second))
	_, at := h.latest(nil)
	require.Equal(t, now, at)
}
