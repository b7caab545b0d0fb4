package peer

import (
	"net"
	"net/netip"
	"testing"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/lease/kv"
	"github.com/consul-vip/consul-vip/netif"
)

// TestHostOfAnOwner reads what anybody may have written to Consul: only what can be a host counts, for
// the wire takes nothing else.
func TestHostOfAnOwner(t *testing.T) {
	mac := net.HardwareAddr{2, 0, 0, 0, 0, 2}
	addr := netip.MustParseAddr("10.0.0.2")
	for text, want := range map[string]announcer.Host{
		`{"mac":"02:00:00:00:00:02","host":"10.0.0.2"}`:                           {Addr: addr, MACs: []net.HardwareAddr{mac}},
		`{"mac":"03:00:00:00:00:02","macs":["02:00:00:00:00:02"]}`:                {MACs: []net.HardwareAddr{mac}},
		`{"mac":"00:00:00:00:fe:80:00:00:00:00:00:00:02:00:5e:10:00:00:00:01"}`:   {},
		`{"mac":"ff:ff:ff:ff:ff:ff","macs":["00:00:00:00:00:00","x"],"host":"x"}`: {},
		`{"host":"::ffff:10.0.0.2"}`:                                              {Addr: addr},
		`{"mac":7,"host":["10.0.0.2"]}`:                                           {},
	} {
		r := kv.ParseRecord([]byte(`{"state":"held",` + text[1:]))
		assert.Equal(t, want, Station(r.Owner), text)
	}
}

// The subnet of eth0 is a part of the one of eth1: only the addresses there can be asked on eth1.
func TestMemberOnASegmentInALargerSubnet(t *testing.T) {
	d := kv.Description{Links: []kv.DescribedLink{
		{Interface: "eth0", MACs: []string{"02:00:00:00:00:02"}, Addrs: prefixes("10.0.0.2/24"), LinkLocal: netip.MustParseAddr("fe80::2")},
		{Interface: "eth1", MACs: []string{"02:00:00:00:00:12"}, Addrs: prefixes("10.0.1.2/16"), LinkLocal: netip.MustParseAddr("fe80::12")},
	}}
	for _, test := range []struct{ own, host, host6 string }{
		{"10.0.0.1/24", "10.0.0.2", "fe80::2"},
		{"10.0.1.1/16", "10.0.1.2", "fe80::12"},
		{"10.0.1.1/15", "10.0.1.2", "fe80::12"},
		{"10.0.0.1/23", "10.0.0.2", "fe80::2"},
	} {
		here := netif.Identity{Addrs: prefixes(test.own)}
		assert.Equal(t, test.host, hostOn(d, here, announcer.IPv4).Addr.String(), test.own)
		assert.Equal(t, test.host6, hostOn(d, here, announcer.IPv6).Addr.String(), test.own)
	}
	d.Links = d.Links[:1]
	assert.Equal(t, "10.0.0.2", hostOn(d, netif.Identity{Addrs: prefixes("10.0.0.1/32", "10.0.9.1/16")}, announcer.IPv4).Addr.String(), "another prefix length by mistake")
}

// The host of a member is known also between two sessions: it may claim an address under the next one.
func TestMemberWithoutASession(t *testing.T) {
	keys := kv.NewKeys("p")
	d := kv.Description{Links: []kv.DescribedLink{{Interface: "eth0", MACs: []string{"02:00:00:00:00:33"}}}}
	for _, session := range []string{"s3", ""} {
		m := kv.Member{Node: "h3", Session: "s3", Description: d}
		s := kv.Next(nil, keys, kv.List{Pairs: api.KVPairs{{Key: keys.Member("h3"), Value: m.Encode(), Session: session, ModifyIndex: 1}}, Index: 1})
		assert.Equal(t, "h3", MemberWith(s, net.HardwareAddr{2, 0, 0, 0, 0, 0x33}))
		assert.Empty(t, MemberWith(s, net.HardwareAddr{2, 0, 0, 0, 0, 0x34}))
	}
}

// A gateway that is a floating address may have moved to this host, where it never answers.
func TestAFloatingGatewayIsNoWitness(t *testing.T) {
	here := Local{Identity: netif.Identity{
		Addrs: prefixes("10.0.0.11/24"), Gateway: netip.MustParseAddr("10.0.0.1"), Gateway6: netip.MustParseAddr("fd77::1"),
	}}
	for _, test := range []struct {
		session, vip string
		family       announcer.Family
		gateway      netip.Addr
	}{
		{"s2", "10.0.0.2", announcer.IPv4, here.Identity.Gateway},
		{"s2", "10.0.0.1", announcer.IPv4, netip.Addr{}},
		{"", "10.0.0.1", announcer.IPv4, here.Identity.Gateway}, // it may be a router's since
		{"s2", "10.0.0.1", announcer.IPv6, here.Identity.Gateway6},
		{"s2", "fd77::1", announcer.IPv6, netip.Addr{}},
	} {
		k := kv.NewKeys("p")
		d := kv.Description{Links: []kv.DescribedLink{{Interface: "eth0", Addrs: prefixes("10.0.0.33/24")}}}
		keys := kv.Next(nil, k, kv.List{Pairs: api.KVPairs{
			{Key: k.Lock(test.vip), Session: test.session},
			{Key: k.Member("h3"), Value: kv.Member{Node: "h3", Session: "s3", Description: d}.Encode(), Session: "s3"},
		}, Index: 5})

		w := here.Witnesses(keys, test.family, "h2")
		require.Equal(t, test.gateway, w.Gateway.Addr, test)
		require.Len(t, w.Others, map[announcer.Family]int{announcer.IPv4: 1}[test.family])
	}
}

func prefixes(texts ...string) (prefixes []netip.Prefix) {
	for _, text := range texts {
		prefixes = append(prefixes, netip.MustParsePrefix(text))
	}
	return prefixes
}
