package announcer

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/bpf"
)

func pingSamples() []pingMessage {
	local := netip.MustParseAddr("fe80::11")
	return []pingMessage{{source, vip, false}, {vip, source, true}, {local, vip6, false}, {vip6, local, true}}
}

func TestDecodePing(t *testing.T) {
	for _, m := range pingSamples() {
		packet := m.encode(7)
		padded, ok := decodePing(append(slices.Clone(packet), make([]byte, 8)...))
		require.True(t, ok, m)
		require.Equal(t, m, padded)

		checked := 0 // the first byte that a checksum covers
		if m.source.Is6() {
			checked = 8
		}
		for i := range packet {
			_, ok := decodePing(packet[:i])
			require.False(t, ok, "%v cut at %d", m, i)
			damaged := slices.Clone(packet)
			damaged[i] ^= 0x20
			_, ok = decodePing(damaged)
			require.False(t, ok && i >= checked, "%v damaged at %d", m, i)
		}
	}
}

func TestPingFilter(t *testing.T) {
	for _, m := range pingSamples() {
		program, _ := bpf.Disassemble(protocols[Of(m.source)].pings.filter)
		vm, err := bpf.NewVM(program)
		require.NoError(t, err)
		passes := func(packet []byte) bool {
			n, err := vm.Run(packet)
			require.NoError(t, err)
			return n > 0
		}
		packet := m.encode(1)
		require.True(t, passes(packet), m)
		packet[len(packet)-len(pingData)-3]++
		require.False(t, passes(packet), "another program's ping")
		require.False(t, passes(ndpRequest(peerMAC, ourMAC, vip6, vip6).Payload))
	}
}

// FuzzDecodePing expects that a packet is refused, or carries the message that this package would send.
func FuzzDecodePing(f *testing.F) {
	for _, m := range pingSamples() {
		f.Add(m.encode(1))
	}
	f.Fuzz(func(t *testing.T, packet []byte) {
		m, ok := decodePing(packet)
		if !ok {
			require.Zero(t, m)
			return
		}
		require.Equal(t, m.source.Is6(), packet[0]>>4 == 6)
		require.Contains(t, string(packet), pingData)
		again, ok := decodePing(m.encode(0))
		require.True(t, ok)
		require.Equal(t, m, again)
	})
}
