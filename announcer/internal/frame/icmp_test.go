package frame

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/bpf"
)

func pingSamples() []Ping {
	local := netip.MustParseAddr("fe80::11")
	return []Ping{{source, vip, false}, {vip, source, true}, {local, vip6, false}, {vip6, local, true}}
}

func TestDecodePing(t *testing.T) {
	for _, m := range pingSamples() {
		packet := m.Encode(7)
		padded, ok := DecodePing(append(slices.Clone(packet), make([]byte, 8)...))
		require.True(t, ok, m)
		require.Equal(t, m, padded)

		checked := 0 // the first byte that a checksum covers
		if m.Source.Is6() {
			checked = 8
		}
		for i := range packet {
			_, ok := DecodePing(packet[:i])
			require.False(t, ok, "%v cut at %d", m, i)
			damaged := slices.Clone(packet)
			damaged[i] ^= 0x20
			_, ok = DecodePing(damaged)
			require.False(t, ok && i >= checked, "%v damaged at %d", m, i)
		}
	}
}

func TestAPingIsNetworkControl(t *testing.T) {
	for _, m := range pingSamples() {
		packet := m.Encode(0x1234)
		class := packet[1]
		if m.Source.Is6() {
			class = packet[0]<<4 | packet[1]>>4
		}
		require.EqualValues(t, 0xc0, class, m)
		require.EqualValues(t, 0x1234, PingSequence(packet), m)
	}
}

func TestPingFilter(t *testing.T) {
	for _, m := range pingSamples() {
		protocol := ARP
		if m.Source.Is6() {
			protocol = NDP
		}
		program, _ := bpf.Disassemble(protocol.Pings.Filter)
		vm, err := bpf.NewVM(program)
		require.NoError(t, err)
		passes := func(packet []byte) bool {
			n, err := vm.Run(packet)
			require.NoError(t, err)
			return n > 0
		}
		packet := m.Encode(1)
		require.True(t, passes(packet), m)
		packet[len(packet)-len(pingData)-3]++
		require.False(t, passes(packet), "another program's ping")
		require.False(t, passes(ndpRequest(peerMAC, ourMAC, vip6, vip6).Payload))
	}
}

// FuzzDecodePing expects that a packet is refused, or carries the message that this package would send.
func FuzzDecodePing(f *testing.F) {
	for _, m := range pingSamples() {
		f.Add(m.Encode(1))
	}
	f.Fuzz(func(t *testing.T, packet []byte) {
		m, ok := DecodePing(packet)
		if !ok {
			require.Zero(t, m)
			return
		}
		require.Equal(t, m.Source.Is6(), packet[0]>>4 == 6)
		require.Contains(t, string(packet), pingData)
		again, ok := DecodePing(m.Encode(0))
		require.True(t, ok)
		require.Equal(t, m, again)
	})
}
