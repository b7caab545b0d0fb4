package frame

import (
	"encoding/hex"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The frames in hexadecimal: hardware type, protocol type, the lengths of their
// addresses, operation, MAC and address of the sender, MAC and address of the target.
const (
	announceRequest = "0001 0800 0604 0001 020000000001 0a4d0064 000000000000 0a4d0064"
	announceReply   = "0001 0800 0604 0002 020000000001 0a4d0064 020000000001 0a4d0064"
	nonceProbe      = "0001 0800 0604 0001 020000000001 00000000 010203040506 0a4d0064"
	probe           = "0001 0800 0604 0001 020000000001 00000000 000000000000 0a4d0064"
	peerRequest     = "0001 0800 0604 0001 020000000099 0a4d0064 000000000000 0a4d0064"
	peerReply       = "0001 0800 0604 0002 020000000099 0a4d0064 020000000001 0a4d0001"
)

var (
	ourMAC   = net.HardwareAddr{0x02, 0, 0, 0, 0, 0x01}
	thirdMAC = net.HardwareAddr{0x02, 0, 0, 0, 0, 0x77}
	peerMAC  = net.HardwareAddr{0x02, 0, 0, 0, 0, 0x99}
	source   = netip.MustParseAddr("10.77.0.11") // ours
	vip      = netip.MustParseAddr("10.77.0.100")
	nonce    = Nonce{1, 2, 3, 4, 5, 6}
)

func unhex(t testing.TB, s string) []byte {
	t.Helper()
	b, err := hex.DecodeString(strings.ReplaceAll(s, " ", ""))
	require.NoError(t, err)
	return b
}

func TestARPFrames(t *testing.T) {
	both := arpAnnouncements(ourMAC, vip, false)
	require.Equal(t, Frame{To: Broadcast, Payload: unhex(t, announceRequest)}, both[0])
	require.Equal(t, Frame{To: Broadcast, Payload: unhex(t, announceReply)}, both[1])
	require.Equal(t, Frame{To: peerMAC, Payload: unhex(t, probe)}, arpProbe(peerMAC, ourMAC, netip.Addr{}, vip, netip.Addr{}))
	require.Equal(t, Frame{To: peerMAC, Payload: unhex(t, probe)}, arpNonceProbe(peerMAC, ourMAC, vip, Nonce{}))
	require.Equal(t, Frame{To: peerMAC, Payload: unhex(t, nonceProbe)}, arpNonceProbe(peerMAC, ourMAC, vip, nonce))
}

// The test reads the bytes of a frame without the ARP codec.
func FuzzARPMessage(f *testing.F) {
	for _, seed := range []string{
		"", probe, nonceProbe, nonceProbe + "0000", announceRequest, announceReply, peerRequest, peerReply,
		"0001 0800 0604 0002 020000000099 00000000 020000000001 0a4d0064",
		"0001 0800 0604 0002 020000000099 0a4d000c 020000000001 0a4d000b",
		"0001 0800 ffff 0002 020000000099 0a4d000c",
	} {
		f.Add(unhex(f, seed))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		m, kind := decodeARP(b, nil)
		if kind != Probe && kind != Claim {
			require.Zero(t, m)
			return
		}
		if b[7] == 1 && string(b[14:18]) != string(b[24:28]) && strings.HasPrefix(string(b[28:]), "consul-vip") {
			clear(b[14:18]) // a copy stands for its probe
		}
		reply, known := b[7] == 2, string(b[14:18]) != "\x00\x00\x00\x00"
		require.Equal(t, b[8:14], []byte(m.MAC))
		require.Equal(t, b[14:18], m.Sender.AsSlice())
		require.Equal(t, b[24:28], m.Target.AsSlice())
		require.Equal(t, known, kind == Claim)
		require.Equal(t, reply && string(b[14:18]) != string(b[24:28]), m.IsAnswer())
		if known || reply {
			require.Zero(t, m.Nonce, "only a probe carries one")
		} else {
			require.Equal(t, b[18:24], m.Nonce[:])
		}
		before := slices.Clone(m.MAC)
		clear(b)
		require.Equal(t, before, m.MAC, "the MAC does not share the buffer")
	})
}
