package doctor

import (
	"net/netip"
	"testing"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/lease/kv"
)

func TestGateway(t *testing.T) {
	const router = "10.77.0.1"
	via := func(number int, gateway string) kv.Member {
		m := member(number, vip4)
		if ip(gateway).Is4() {
			m.Links[0].Gateway = ip(gateway)
		} else {
			m.Links[0].Gateway6 = ip(gateway)
		}
		return m
	}
	othersHave := func(gateway string, more func(*Facts)) func(*Facts) {
		return func(f *Facts) {
			f.join(member(1, vip4), via(2, gateway), via(3, gateway))
			more(f)
		}
	}
	onlyTheOwner := func(hooks ...config.Hook) func(*Facts) {
		return func(f *Facts) {
			f.join(member(1, vip4), via(2, router))
			f.Keys.Locks[vip4] = kv.Lock{Session: "s2", Record: kv.Record{State: kv.RecordHeld, Node: "h2", Session: "s2"}}
			f.Config.Hooks = hooks
		}
	}
	nothing := func(*Facts) {}
	expect(t, "gateway", map[string]situation{
		"nobody has one":            {nothing, OK, ""},
		"only the others":           {othersHave(router, nothing), Warning, "eth0 has no IPv4 default gateway here, but has one on h2, h3"},
		"the cure":                  {othersHave(router, nothing), Warning, "default route via 10.77.0.1 on eth0"},
		"this host has another":     {othersHave(router, func(f *Facts) { f.Links[0].Identity.Gateway = ip("10.77.0.2") }), OK, ""},
		"IPv6":                      {othersHave("fe80::99", func(f *Facts) { f.serve(vip6 + "/128") }), Warning, "no IPv6 default gateway"},
		"of the other family":       {othersHave("fe80::99", nothing), OK, ""},
		"a link-local address":      {othersHave("fe80::99", func(f *Facts) { f.serve("fe80::100/64") }), OK, ""},
		"this host is the router":   {othersHave("10.77.0.11", nothing), OK, ""},
		"the address is the router": {othersHave(vip4, nothing), OK, ""},
		"another segment": {othersHave(router, func(f *Facts) {
			f.Links[0].Identity.Addrs = []netip.Prefix{netip.MustParsePrefix("10.88.0.11/24")}
		}), OK, ""},
		"only the owner":         {onlyTheOwner(), Warning, "on h2"},
		"the owner, with a hook": {onlyTheOwner(config.Hook{On: []config.HookEvent{config.HookAcquired}}), OK, ""},
	})
}
