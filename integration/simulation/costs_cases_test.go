package simulation

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/consul-vip/consul-vip/config"
)

// tableOfEvents returns the table of what ordinary events cost.
func tableOfEvents() *costTable {
	table := &costTable{
		file: "costs.txt", subject: "ordinary events", key: "event,on_outage,site",
		columns: []int{downMillis, movedMillis, arpFrames, pingFrames, moveCount, exitCount},
	}
	for _, e := range ordinaryEvents {
		var rows []costRow
		for _, c := range casesOf(e) {
			rows = append(rows, costRow{c.String(), c.number, c.measure})
		}
		table.events = append(table.events, rows)
	}
	return table
}

// A costCase is a row of that table.
type costCase struct {
	event    ordinaryEvent
	onOutage string
	site     site
	number   uint64 // among the cases of its event
}

func (c costCase) String() string { return c.event.name + "," + c.onOutage + "," + c.site.name }

// costCases returns the cases of all events.
func costCases() (all []costCase) {
	for _, e := range ordinaryEvents {
		all = append(all, casesOf(e)...)
	}
	return all
}

// casesOf returns an event in each mode on each site.
func casesOf(e ordinaryEvent) (all []costCase) {
	for _, onOutage := range []string{"release", "keep", "failover"} {
		for _, at := range sites {
			if c := (costCase{e, onOutage, at, uint64(len(all))}); !c.pointless() {
				all = append(all, c)
			}
		}
	}
	return all
}

// pointless reports whether the address stays down by design, or another row says the same.
func (c costCase) pointless() bool {
	switch {
	case c.site.name == "only-remote-standby":
		return c.event.name != "host-returns"
	case c.event.name == "leader-dies": // the owner lives, so the segment plays no part
		return c.site.name != "plain" && c.site.name != "group"
	case c.onOutage == "failover":
		return c.site.maxARPRate > 0 // it acts as "keep"
	}
	return c.event.name == "death-in-outage" || c.event.boots()
}

// An ordinaryEvent happens to the owner of the first address. Its costs count from the return of begin.
type ordinaryEvent struct {
	name    string
	watched time.Duration
	begin   func(s script, owner *host)
}

func (e ordinaryEvent) boots() bool { return strings.HasPrefix(e.name, "boot-") }

// usualElection is how long Consul has no leader. With its default timing, a server waits for 5 to 10 s before it stands for election.
const usualElection = 7 * sec

var ordinaryEvents = []ordinaryEvent{
	{"nothing", 20 * sec, func(script, *host) {}},
	{"stop", 10 * sec, func(s script, h *host) { forLong(terminate)(s.cluster, s.on(h)) }},
	{"move", 10 * sec, func(s script, h *host) { go s.written(s.keys.Pin(s.addr.String()), s.livingStandby(h).name) }},
	{"kill", 20 * sec, func(s script, h *host) { forLong(kill)(s.cluster, s.on(h)) }},
	{"restart", 10 * sec, func(s script, h *host) { restart(s.cluster, s.on(h)) }},
	{"failed-check", 10 * sec, func(s script, h *host) {
		// The service dies midway between two checks. A phase that varies would hide a slower handover.
		time.Sleep(web.Interval*3/2 - s.log.elapsed()%web.Interval)
		h.killService(web.Service)
	}},
	{"power-loss", 20 * sec, func(s script, h *host) { s.powerOff(h) }},
	{"power-loss-after-move", 10 * sec, func(s script, h *host) {
		next := s.livingStandby(h)
		s.moveAtOnce(s.addr, next)
		time.Sleep(800 * ms)
		s.powerOff(next)
	}},
	{"leader-dies", 20 * sec, func(s script, _ *host) { s.consul.KillLeader(usualElection) }},
	{"power-loss-of-leader", 20 * sec, func(s script, h *host) {
		s.consul.KillLeader(usualElection)
		s.powerOff(h)
	}},
	{"consul-agent-dies", 45 * sec, func(_ script, h *host) { h.consul.Kill() }},
	{"death-in-outage", 15 * sec, func(s script, h *host) {
		s.consul.StopServers(time.Hour)
		time.Sleep(10 * sec)
		s.powerOff(h)
	}},
	{"boot-without-consul", 20 * sec, func(s script, _ *host) { s.cutPower(s.hosts...) }},
	{"boot-after-shutdown", 20 * sec, func(s script, _ *host) {
		for _, h := range slices.Backward(s.hosts) {
			forLong(terminate)(s.cluster, s.on(h))
			time.Sleep(sec)
		}
		s.cutPower(s.hosts...)
	}},
	{"host-returns", 15 * sec, func(s script, h *host) {
		boot := s.powerOff(h)
		time.Sleep(20 * sec)
		boot()
		// If the address is down, leave out the time that Consul needs to let the host in. It varies too much.
		for began := time.Now(); s.owner() == nil && s.ledger.lock(s.keys.Member(h.name)).Session == "" && time.Since(began) < 5*sec; {
			time.Sleep(ms)
		}
	}},
}

func (s script) livingStandby(owner *host) *host {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := s.allHosts()
	return all[slices.IndexFunc(all, func(h *host) bool { return h != owner && !h.powerless })]
}

// A site differs from three hosts with one IPv4 address, a gateway and the shipped times.
type site struct {
	name                 string
	moreHosts, moreAddrs int
	maxARPRate           int
	group                string       // of all addresses
	ipv6, virtual        bool         // virtual: the host check for virtual machines
	build, past          func(script) // change the cluster before its start, and after it
}

var sites = []site{
	{name: "plain"},
	{name: "two-hosts", moreHosts: -1},
	{name: "six-hosts", moreHosts: 3},
	{name: "20-addresses", moreAddrs: 19},
	{name: "group", moreAddrs: 2, group: "web"},
	{name: "ipv6", ipv6: true},
	{name: "no-gateway", build: withoutGateway},
	{name: "pings-dropped", build: func(s script) {
		for _, h := range s.hosts {
			s.dropPings(h.kernel.mac)
		}
	}},
	{name: "source-filter", build: func(s script) { s.behind(filtersSources) }},
	{name: "answering-switch", build: func(s script) { s.behind(answersProbes) }},
	{name: "max-arp-rate", maxARPRate: 15, past: func(script) { time.Sleep(20 * sec) }},
	{name: "vms", virtual: true},
	{name: "vms-20-ranked", virtual: true, moreAddrs: 19, build: preferFirst},
	{name: "dead-owner", moreHosts: 1, past: func(s script) { s.loseOwner() }},
	{name: "dead-owner-max-arp-rate", moreAddrs: 2, maxARPRate: 15, build: preferFirst, past: func(s script) {
		time.Sleep(time.Minute) // the first proofs take that long under the cap
		s.loseOwner()
	}},
	{name: "long-dead-owner", moreHosts: 1, past: func(s script) {
		assert.NoError(s.t, s.consul.Delete(s.keys.Member(s.loseOwner().name))) // as the members do after ten minutes
	}},
	{name: "remote-member", build: func(s script) { s.arrange(layout{remote: true}, s.rand) }},
	{name: "only-remote-standby", moreHosts: -2, build: func(s script) { s.arrange(layout{remote: true}, s.rand) }},
}

// preferFirst gives the first host all addresses.
func preferFirst(s script) {
	first := s.hosts[0]
	s.prefer(first)
	for i := range first.config.VIPs {
		first.config.VIPs[i].Priority = config.DefaultPriority - 1
	}
}

// loseOwner lets the owner's host die for good, and waits until its session has ended.
func (s script) loseOwner() *host {
	h := s.owner()
	s.powerOff(h)
	time.Sleep(35 * sec)
	return h
}

func (at site) config(onOutage string) config.Config {
	cfg := shippedConfig()
	v := cfg.VIPs[0]
	v.OnOutage = config.OnOutage(onOutage)
	v.Group = at.group
	if at.virtual {
		v.HostCheck = config.HostCheck{Interval: 50 * ms, Misses: 20}
	}
	cfg.VIPs, cfg.MaxARPRate = nil, at.maxARPRate
	for i := range 1 + at.moreAddrs {
		own := newOwnAddrs(byte(100 + i))
		if v.Prefix = netip.PrefixFrom(own.v4, 32); at.ipv6 {
			v.Prefix = netip.PrefixFrom(own.v6, 128)
		}
		cfg.VIPs = append(cfg.VIPs, v)
	}
	return cfg
}
