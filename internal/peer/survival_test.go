package peer

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/lease/kv"
)

// cluster has the members h1, h2 and h3, which are Consul's servers too. h1 holds the address.
type cluster struct {
	vip      string
	members  map[int]*kv.Member
	record   kv.Record
	others   map[string]string // further keys, with their values
	filtered bool
	quorum   *kv.Quorum
}

func hostsOf(numbers ...int) (hosts []netip.Addr) {
	for _, n := range numbers {
		hosts = append(hosts, netip.AddrFrom4([4]byte{192, 168, 0, byte(n)}))
	}
	return hosts
}

func newCluster(vip string) *cluster {
	all := hostsOf(1, 2, 3)
	c := &cluster{
		vip: vip, members: map[int]*kv.Member{}, others: map[string]string{}, quorum: &kv.Quorum{Servers: all, Voters: all, Alive: all},
		record: kv.Record{State: kv.RecordHeld, Node: "h1", Session: "s1", Host: "10.0.0.11"},
	}
	for n := 1; n <= 3; n++ {
		c.members[n] = &kv.Member{
			Node: fmt.Sprint("h", n), Session: fmt.Sprint("s", n), VIPs: map[string]kv.Rank{vip: {Priority: 100}}, Unfit: map[string][]string{},
			Agent: kv.ConsulAgent{Address: hostsOf(n)[0].String() + ":8301"},
			Links: []kv.DescribedLink{{
				MACs: []string{fmt.Sprint("02:00:00:00:00:1", n)}, Addrs: prefixes(fmt.Sprintf("10.0.0.1%d/24", n)),
				LinkLocal: netip.MustParseAddr(fmt.Sprint("fe80::1", n)), Witnesses: []netip.Addr{},
			}},
		}
	}
	return c
}

func (c *cluster) state() *kv.State {
	keys := kv.NewKeys("p")
	pairs := api.KVPairs{{Key: keys.Lock(c.vip), Value: c.record.Encode(), Session: c.record.Session, ModifyIndex: 1}}
	for _, m := range c.members {
		pairs = append(pairs, &api.KVPair{Key: keys.Member(m.Node), Value: m.Encode(), Session: m.Session, ModifyIndex: 1})
	}
	for key, value := range c.others {
		pairs = append(pairs, &api.KVPair{Key: "p/" + key, Value: []byte(value), ModifyIndex: 1})
	}
	return kv.Next(nil, keys, kv.List{Pairs: pairs, Index: 1, Filtered: c.filtered})
}

// change makes a healthy cluster into a test case.
type change func(*cluster)

func on(do func(*cluster, *kv.Member), numbers ...int) change {
	return func(c *cluster) {
		for _, n := range numbers {
			do(c, c.members[n])
		}
	}
}

func gone(numbers ...int) change {
	return func(c *cluster) {
		for _, n := range numbers {
			delete(c.members, n)
		}
	}
}

func drained(numbers ...int) change {
	return on(func(c *cluster, m *kv.Member) { c.others[".drain/"+m.Node] = "" }, numbers...)
}

// unfit fails a check with when_none_fit = "keep".
func unfit(means kv.Meaning, numbers ...int) change {
	return on(func(c *cluster, m *kv.Member) {
		m.MarkUnfit(c.vip, "why")
		m.Meanings = map[string]kv.Meaning{"why": means}
	}, numbers...)
}

// ineligible fails a check with when_none_fit = "release", or has another fault.
func ineligible(means kv.Meaning, numbers ...int) change {
	return on(func(c *cluster, m *kv.Member) {
		m.VIPs, m.Ineligible, m.Meanings = nil, map[string][]string{"why": {c.vip}}, map[string]kv.Meaning{"why": means}
	}, numbers...)
}

func askedBy(service string, numbers ...int) change {
	return on(func(c *cluster, m *kv.Member) {
		m.Services = map[string][]string{service: {c.vip}}
		if m.Node == c.record.Node {
			c.record.Service = service
		}
	}, numbers...)
}

func failover(numbers ...int) change {
	return on(func(c *cluster, m *kv.Member) { m.Failover = []string{c.vip} }, numbers...)
}

func linkOfH2(do func(*kv.DescribedLink)) change {
	return func(c *cluster) { do(&c.members[2].Links[0]) }
}

func servers(all, voters, alive []netip.Addr) change {
	return func(c *cluster) { c.quorum = &kv.Quorum{Servers: all, Voters: voters, Alive: alive} }
}

func TestSurvival(t *testing.T) {
	const v4, v6, routed = "10.0.0.100", "fd00::100", "203.0.113.1"
	var (
		refused = kv.Meaning{Kind: kv.NotPassing}
		replica = kv.Meaning{Kind: kv.NotPassing, Declined: true, DeclinedBy: kv.ByHTTP}
		exited  = kv.Meaning{Kind: kv.NotPassing, Declined: true, DeclinedBy: kv.ByProgram}
		older   = kv.Meaning{Kind: kv.NotPassing, Declined: true}

		two, three, five = hostsOf(1, 2), hostsOf(1, 2, 3), hostsOf(1, 2, 3, 4, 5)
		router           = netip.MustParseAddr("10.0.0.1")

		serverOff = servers(three, three, two)
		denied    = func(c *cluster) { c.quorum = &kv.Quorum{Servers: three, Unknown: "denied"} }
		pinned    = func(c *cluster) { c.others[c.vip+"/pin"] = "h1" }
		gateway   = linkOfH2(func(l *kv.DescribedLink) { l.Gateway = router })
		otherLink = func(c *cluster) {
			other := kv.DescribedLink{Addrs: prefixes("10.9.0.12/24"), Gateway: netip.MustParseAddr("10.9.0.1"), Witnesses: []netip.Addr{}}
			c.members[2].Links = append([]kv.DescribedLink{other}, c.members[2].Links...)
		}
		// Two members with on_outage = "failover" are left of three servers.
		pair = func(c *cluster) {
			for _, change := range []change{gone(3), serverOff, failover(1, 2)} {
				change(c)
			}
		}

		noQuorum  = down(kv.NoQuorum, "Consul would lose its quorum")
		noWitness = down(kv.NoQuorum, `Consul would lose its quorum, and on_outage = "failover" has no witness`)
		replicas  = kv.Survival{Verdict: kv.FollowsService, Reason: "its standbys answer with status 503, as a database's replicas do"}
		single    = kv.Survival{Verdict: kv.FollowsService, Reason: "its service has one instance"}
	)
	for name, test := range map[string]struct {
		vip     string
		changes []change
		want    kv.Survival
	}{
		"healthy":  {v4, nil, survives},
		"no owner": {v4, []change{func(c *cluster) { c.record.Session = "" }}, kv.Survival{}},

		"pinned":              {v4, []change{pinned}, down(kv.Pinned, "it is pinned")},
		"alone":               {v4, []change{gone(2, 3)}, down(kv.NoStandby, "no other member has it")},
		"one standby is left": {v4, []change{unfit(refused, 2)}, survives},
		"a standby's warning": {v4, []change{gone(3), on(func(c *cluster, m *kv.Member) { m.MarkWarning(c.vip, "why") }, 2)}, survives},
		"both are unfit":      {v4, []change{unfit(refused, 2, 3)}, down(kv.NoFitStandby, "h2 is not fit, h3 is not fit")},
		"drained, ineligible": {v4, []change{drained(2), ineligible(kv.Meaning{}, 3)}, down(kv.NoFitStandby, "h2 is drained, h3 cannot take it")},
		"a drained owner":     {v4, []change{drained(1)}, survives},
		"another subnet": {
			v4, []change{gone(3), on(func(c *cluster, m *kv.Member) { m.MarkRemote(c.vip) }, 2)}, down(kv.NoFitStandby, "h2 is not fit"),
		},
		"a standby may be dead": {
			v4, []change{gone(3), func(c *cluster) { c.record.Unheard = &kv.Unheard{Node: "h2", Member: 1} }}, down(kv.NoFitStandby, "h2 does not answer"),
		},
		"keys are hidden": {v4, []change{gone(2, 3), func(c *cluster) { c.filtered = true }}, unknown(kv.ErrIncomplete.Error())},

		"replicas":                   {v4, []change{ineligible(replica, 2, 3)}, replicas},
		"one replica is dead":        {v4, []change{ineligible(refused, 2), ineligible(replica, 3)}, replicas},
		"all replicas are dead":      {v4, []change{ineligible(refused, 2, 3)}, down(kv.NoFitStandby, "h2 cannot take it, h3 cannot take it")},
		"the replica is drained":     {v4, []change{gone(3), ineligible(replica, 2), drained(2)}, down(kv.NoFitStandby, "h2 is drained")},
		"a pinned primary":           {v4, []change{ineligible(replica, 2, 3), pinned}, down(kv.Pinned, "it is pinned")},
		"503 without release":        {v4, []change{gone(3), unfit(replica, 2)}, down(kv.NoFitStandby, "h2 is not fit")},
		"an exit code":               {v4, []change{gone(3), ineligible(exited, 2)}, down(kv.NoFitStandby, "h2 cannot take it")},
		"0.17.0 declines":            {v4, []change{gone(3), ineligible(older, 2)}, unknown("the agent on h2 is too old to report whether its service is a replica or is dead")},
		"replicas without a quorum":  {v4, []change{ineligible(replica, 2, 3), serverOff}, noQuorum},
		"replicas, unknown quorum":   {v4, []change{ineligible(replica, 2, 3), denied}, unknown("the quorum is unknown: denied")},
		"one instance":               {v4, []change{gone(2, 3), askedBy("shop", 1)}, single},
		"another service asks too":   {v4, []change{gone(3), askedBy("shop", 1), askedBy("blog", 2), ineligible(kv.Meaning{}, 2)}, single},
		"a second instance is unfit": {v4, []change{gone(3), askedBy("shop", 1, 2), unfit(refused, 2)}, down(kv.NoFitStandby, "h2 is not fit")},
		"one instance, no quorum":    {v4, []change{gone(2, 3), askedBy("shop", 1), failover(1), serverOff}, noQuorum},

		"one of three servers is off": {v4, []change{serverOff}, noQuorum},
		"a server does not vote yet":  {v4, []change{servers(three, two, two)}, noQuorum},
		"the owner does not vote yet": {v4, []change{servers(three, hostsOf(2, 3), hostsOf(2, 3))}, survives},
		"the only server":             {v4, []change{servers(hostsOf(1), hostsOf(1), hostsOf(1))}, noQuorum},
		"one of four is off":          {v4, []change{servers(hostsOf(1, 2, 3, 4), hostsOf(1, 2, 3, 4), three)}, noQuorum},
		"one of five is off":          {v4, []change{servers(five, five, hostsOf(1, 2, 3, 4))}, survives},
		"two of five are off":         {v4, []change{servers(five, five, three)}, noQuorum},
		"the owner is a client":       {v4, []change{func(c *cluster) { c.quorum = &kv.Quorum{Servers: hostsOf(2), Unknown: "denied"} }}, survives},
		"without the quorum":          {v4, []change{func(c *cluster) { c.quorum = nil }}, survives},
		"no permission":               {v4, []change{denied}, unknown("the quorum is unknown: denied")},
		"no permission, no standby":   {v4, []change{denied, gone(2, 3)}, down(kv.NoStandby, "no other member has it")},
		"the servers are unknown":     {v4, []change{func(c *cluster) { c.quorum = &kv.Quorum{Unknown: "500"} }}, unknown("the quorum is unknown: 500")},
		"a shared Consul agent": {
			v4, []change{serverOff, func(c *cluster) { c.members[2].Agent = c.members[1].Agent }},
			unknown("the owner shares its Consul agent, which may run on another host"),
		},
		"the owner's agent is unknown": {
			v4, []change{func(c *cluster) { c.members[1].Agent = kv.ConsulAgent{} }}, unknown("the owner has not published the address of its Consul agent"),
		},

		"failover, a third member":  {v4, []change{serverOff, failover(1, 2, 3)}, survives},
		"failover, no permission":   {v4, []change{denied, failover(1, 2, 3)}, survives},
		"failover, but not on h3":   {v4, []change{serverOff, failover(1, 2)}, noQuorum},
		"failover, unfit standbys":  {v4, []change{failover(1, 2, 3), unfit(refused, 2, 3)}, down(kv.NoFitStandby, "h2 is not fit, h3 is not fit")},
		"failover, max_arp_rate":    {v4, []change{pair, gateway, func(c *cluster) { c.members[2].FailoverOff = "capped" }}, noQuorum},
		"no witness":                {v4, []change{pair}, noWitness},
		"no witness, no permission": {v4, []change{pair, denied}, unknown("the quorum is unknown: denied")},
		"a gateway":                 {v4, []change{pair, gateway}, survives},
		"only the owner's gateway":  {v4, []change{pair, func(c *cluster) { c.members[1].Links[0].Gateway = router }}, noWitness},
		"a gateway on another link": {v4, []change{pair, otherLink}, noWitness},
		"routed, on another link":   {routed, []change{pair, otherLink}, noWitness},
		"routed, a gateway":         {routed, []change{pair, gateway, otherLink}, survives},
		"IPv6, an IPv4 gateway":     {v6, []change{pair, gateway}, noWitness},
		"IPv6, an IPv6 gateway":     {v6, []change{pair, linkOfH2(func(l *kv.DescribedLink) { l.Gateway6 = netip.MustParseAddr("fe80::1") })}, survives},
		"a named witness":           {v4, []change{pair, linkOfH2(func(l *kv.DescribedLink) { l.Witnesses = []netip.Addr{router} })}, survives},
		"the gateway floats":        {v4, []change{pair, linkOfH2(func(l *kv.DescribedLink) { l.Gateway = netip.MustParseAddr(v4) })}, noWitness},
		"IPv6, a third member":      {v6, []change{serverOff, failover(1, 2, 3)}, survives},
		"a third member elsewhere": {
			v4, []change{serverOff, failover(1, 2, 3), func(c *cluster) { c.members[3].Links[0].Addrs = prefixes("10.9.0.13/24") }}, noWitness,
		},
		"0.17.0 may name a witness": {
			v4, []change{pair, linkOfH2(func(l *kv.DescribedLink) { l.Witnesses = nil })},
			unknown("Consul would lose its quorum, and the agent on h2 is too old to report its witnesses"),
		},
	} {
		c := newCluster(test.vip)
		for _, change := range test.changes {
			change(c)
		}
		s := c.state()
		assert.Equal(t, test.want, Survival(s, c.vip, c.quorum), name)
		if !NeedsQuorum(s, c.vip) {
			assert.Equal(t, test.want, Survival(s, c.vip, new(kv.Quorum)), "%s, with a quorum that was not read", name)
		}
	}
}

// Asking for the voters may leave a refusal in Consul's log.
func TestFailoverNeedsNoQuorum(t *testing.T) {
	c := newCluster("10.0.0.100")
	assert.True(t, NeedsQuorum(c.state(), c.vip))
	failover(1, 2, 3)(c)
	assert.False(t, NeedsQuorum(c.state(), c.vip))
}

func TestSurvivalsNameEachReasonOnce(t *testing.T) {
	var all Survivals
	for n := range 1000 {
		all.Add(fmt.Sprint("a", n), down(kv.Pinned, "pinned"))
	}
	all.Add("b", survives)
	all.Add("c", down(kv.NoQuorum, "quorum"))
	assert.Equal(t, "a0, a1, a2, a3 and 996 more (pinned), c (quorum)", all.With(kv.WouldBeDown).String())
	assert.Equal(t, "b", all.With(kv.Survives).String())
}
