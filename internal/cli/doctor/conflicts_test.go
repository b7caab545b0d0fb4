package doctor

import (
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/announcer"
	"github.com/consul-vip/consul-vip/lease/kv"
)

func TestConflicts(t *testing.T) {
	answeredBy := func(hosts ...byte) func(*Facts) {
		return func(f *Facts) {
			beside := member(3)
			beside.Ineligible, beside.Meanings = map[string][]string{"bound": {vip4}}, map[string]kv.Meaning{"bound": {Kind: kv.OtherProgram}}
			f.join(member(1, vip4), member(2, vip4), beside)
			f.Claimed = []claimedAddress{{Addr: ip(vip4)}}
			for _, h := range hosts {
				f.Claimed[0].Answers = append(f.Claimed[0].Answers, announcer.Answer{MAC: net.HardwareAddr{2, 0, 0, 0, 0, h}})
			}
		}
	}
	expect(t, "conflicts", map[string]situation{
		"the owner":          {answeredBy(2), OK, vip4},
		"no member":          {answeredBy(2, 9), Problem, "MAC 02:00:00:00:00:09 also answers for " + vip4},
		"a member's program": {answeredBy(3), Problem, "another program on h3"},
		"too many":           {func(f *Facts) { f.Claimed = []claimedAddress{{Addr: ip(vip4), Err: errNoTime}} }, Skipped, "consul-vip probe"},
	})
}

func TestConflictsNamesEachReason(t *testing.T) {
	f := healthy()
	f.Claimed = []claimedAddress{{Addr: ip(vip4), Err: errOnOwner}, {Addr: ip(vip6), Err: errIPv6}}
	assert.Equal(t, []Finding{
		{Status: Skipped, Found: "cannot tell who answers for " + vip4 + ": " + errOnOwner.Error()},
		{Status: Skipped, Found: "cannot tell who answers for " + vip6 + ": " + errIPv6.Error()},
	}, conflicts(f))
}

func TestOnlyDirectAnswersCount(t *testing.T) {
	owner := announcer.Answer{MAC: net.HardwareAddr{2, 0, 0, 0, 0, 2}, Direct: true}
	bySwitch := announcer.Answer{MAC: net.HardwareAddr{2, 0, 0, 0, 0, 9}}
	assert.Equal(t, claimedAddress{Addr: ip(vip4), Answers: []announcer.Answer{owner}}, claimedBy(ip(vip4), []announcer.Answer{bySwitch, owner}, nil))
	assert.Equal(t, errNoAnswer, claimedBy(ip(vip4), []announcer.Answer{bySwitch}, nil).Err)
	assert.Equal(t, errNoTime, claimedBy(ip(vip4), nil, errNoTime).Err)
}

func TestOnlyAStandbyProbes(t *testing.T) {
	lock := func(state kv.RecordState, node, session string) func(*Facts) {
		return func(f *Facts) {
			for _, vip := range []string{vip4, vip6} {
				f.Keys.Locks[vip] = kv.Lock{Session: session, Record: kv.Record{State: state, Node: node, Session: session}}
			}
		}
	}
	for name, tt := range map[string]struct {
		addr   string
		change func(*Facts)
		want   error
	}{
		"a standby":      {vip4, func(*Facts) {}, nil},
		"IPv6":           {vip6, func(*Facts) {}, errIPv6},
		"max_arp_rate":   {vip4, func(f *Facts) { f.Config.MaxARPRate = 15 }, errARPRate},
		"the owner":      {vip4, lock(kv.RecordHeld, "h1", "s1"), errOnOwner},
		"a stand-in":     {vip4, func(f *Facts) { f.Links[0].Bound = []netip.Addr{ip(vip4)} }, errOnOwner},
		"a handover":     {vip4, lock(kv.RecordHandover, "h2", "s2"), errNoOwner},
		"no owner":       {vip4, func(f *Facts) { clear(f.Keys.Locks) }, errNoOwner},
		"no Consul":      {vip4, func(f *Facts) { f.Keys = nil }, errNoKeys},
		"hidden members": {vip4, func(f *Facts) { f.Keys.Filtered = true }, errNoKeys},
	} {
		f := healthy()
		lock(kv.RecordHeld, "h2", "s2")(f)
		tt.change(f)
		assert.Equal(t, tt.want, f.whyNotProbed(f.Links[0], ip(tt.addr)), name)
	}
}
