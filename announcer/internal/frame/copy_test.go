package frame

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestACopyIsDecodedAsItsProbe(t *testing.T) {
	for p, addrs := range map[*Protocol][2]netip.Addr{&ARP: {source, vip}, &NDP: {netip.MustParseAddr("fe80::11"), netip.MustParseAddr("fd77::100")}} {
		for _, n := range []Nonce{nonce, {}} {
			want, _ := p.Decode(p.NonceProbe(peerMAC, ourMAC, addrs[1], n).Payload, ourMAC)
			got, kind := p.Decode(p.Copy(peerMAC, ourMAC, addrs[0], addrs[1], n).Payload, ourMAC)
			require.Equal(t, Probe, kind)
			require.Equal(t, want, got)
		}
		_, kind := p.Decode(p.Probe(peerMAC, ourMAC, addrs[0], addrs[1], netip.Addr{}).Payload, ourMAC)
		require.Equal(t, Probe, kind, "the receiver must notice a proof without its broadcasts")
	}
}

func TestOnlyAMarkedRequestIsACopy(t *testing.T) {
	request := unhex(t, "0001 0800 0604 0001 020000000001 0a4d000b 010203040506 0a4d0064")
	_, kind := decodeARP(request, ourMAC)
	require.Equal(t, Claim, kind)
	require.Equal(t, append(request, "consul-vip"...), arpCopy(peerMAC, ourMAC, source, vip, nonce).Payload)
	for _, claim := range []string{peerRequest, peerReply} { // some drivers pad with the bytes of an earlier frame
		_, kind = decodeARP(append(unhex(t, claim), copyMark...), peerMAC)
		require.Equal(t, Claim, kind)
	}
}
