package doctor

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
	"github.com/consul-vip/consul-vip/internal/testkit/fixture"
	"github.com/consul-vip/consul-vip/lease/kv"
)

func TestSurvival(t *testing.T) {
	const other = "10.77.0.101"
	servers := []netip.Addr{ip("10.77.0.11"), ip("10.77.0.12"), ip("10.77.0.13")}
	for name, test := range map[string]struct {
		change func(f *Facts, keys map[string][2]string, h2 *kv.Member)
		// Of the checks "failover" and "survival".
		want []Status
		text string
	}{
		"healthy": {func(*Facts, map[string][2]string, *kv.Member) {}, []Status{OK, OK}, vip4 + ", " + other + " would survive"},
		"a dead service": {func(_ *Facts, _ map[string][2]string, h2 *kv.Member) {
			h2.MarkUnfit(vip4, "dead")
		}, []Status{Warning}, vip4 + " (h2 is not fit)"},
		"two causes": {func(f *Facts, _ map[string][2]string, h2 *kv.Member) {
			h2.MarkUnfit(vip4, "dead")
			f.Quorum.Alive = servers[:2]
		}, []Status{Warning}, vip4 + " (h2 is not fit), " + other + " (Consul would lose its quorum)"},
		"no permission": {func(f *Facts, _ map[string][2]string, _ *kv.Member) {
			f.Quorum = &kv.Quorum{Servers: servers, Unknown: "denied"}
		}, []Status{OK, Skipped}, other + " (the quorum is unknown: denied)"},
		"pins has the warning": {func(_ *Facts, keys map[string][2]string, _ *kv.Member) {
			keys["p/"+other+"/pin"] = [2]string{"h1"}
		}, []Status{OK, OK}, vip4 + " would survive"},
		"members has the warning": {func(_ *Facts, _ map[string][2]string, h2 *kv.Member) {
			delete(h2.VIPs, other)
		}, []Status{OK, OK}, vip4 + " would survive"},
		"beside a lone owner": {func(f *Facts, _ map[string][2]string, h2 *kv.Member) {
			delete(h2.VIPs, other)
			f.Config.NodeName = "h3"
		}, []Status{OK, Warning}, other + " (no other member has it)"},
	} {
		f := healthy()
		f.serve(vip4+"/32", other+"/32")
		f.Config.VIPs[0].OnOutage = config.OutageFailover
		f.Links[0].Identity.Gateway = ip("10.77.0.1")
		f.Quorum = &kv.Quorum{Servers: servers, Voters: servers, Alive: servers}
		h1, h2 := member(1, vip4, other), member(2, vip4, other)
		h1.Agent.Address = "10.77.0.11:8301"
		h1.Failover, h2.Failover = []string{vip4}, []string{vip4}
		h2.Unfit, h2.Links[0].Gateway = map[string][]string{}, ip("10.77.0.1")
		held := [2]string{`{"state":"held","node":"h1","session":"s1"}`, "s1"}
		keys := map[string][2]string{"p/" + vip4 + "/.lock": held, "p/" + other + "/.lock": held}
		test.change(f, keys, &h2)
		for _, m := range []kv.Member{h1, h2} {
			keys["p/.members/"+m.Node] = [2]string{string(m.Encode()), m.Session}
		}
		f.Keys = fixture.KeysWith(keys)

		var got []Status
		var last Finding
		for _, last = range filter(Examine(f), func(f Finding) bool { return f.Check == "failover" || f.Check == "survival" }) {
			got = append(got, last.Status)
		}
		assert.Equal(t, test.want, got, name)
		assert.Contains(t, last.Found, test.text, name)
		assert.Equal(t, last.wrong(), last.Fix != "", "%s: a fix", name)
	}
}
