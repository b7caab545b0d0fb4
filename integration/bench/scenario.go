package main

import (
	"context"
	"time"

	"github.com/consul-vip/consul-vip/integration/lab"
)

const (
	// bound is how long to wait for a takeover. After SIGKILL, "consul lock" needs twice its
	// session's TTL and a lock-delay, which is 45 s.
	bound = 55 * time.Second

	// shortWatch is how long a repetition lasts after the failure at least.
	shortWatch = time.Second
	// longWatch is the same if the old host may keep the address: longer than
	// consul-vip's kernel takes to remove it, which is five and a half seconds.
	longWatch = 6 * time.Second
	// restartWatch is the same for a restart: an address that nobody has adopted is gone by then,
	// and keepalived has taken its address back.
	restartWatch = 10 * time.Second

	// defaultRaftMultiplier is Consul's own default.
	defaultRaftMultiplier = 5
)

// The names of the scenarios that a table or a text mentions.
const (
	serviceCrash  = "service crashes"
	plannedStop   = "planned stop"
	agentRestart  = "restart of the agent"
	processKilled = "process killed"
	powerLoss     = "power loss"
	carrierLoss   = "carrier loss"
	foreignClaim  = "foreign claim"
	leaderLoss    = "power loss of Consul's leader"
	lossInOutage  = "power loss while Consul is down"
	minuteOutage  = "Consul is down for a minute"
	powerCut      = "power cut, Consul stays down"
	busyPort      = "power loss on a congested network"
	slowGateway   = "power loss, slow gateway"
	flooded       = "flood"
	switchStall   = "after a stall of the switch"
	filteredStop  = "planned stop, port security"
	filteredKill  = "process killed, port security"
	filteredLoss  = "power loss, port security"
)

// scenario is a failure of the host that owns the address.
type scenario struct {
	name  string
	watch time.Duration // shortWatch, longWatch or restartWatch

	hosts int // 0: three

	// oneNetwork: Consul uses the segment of the addresses.
	oneNetwork bool
	// ofLeader: each host has a Consul server, and the owner's is the leader.
	ofLeader bool
	// defaultTiming: with ofLeader, Consul has its default timing, and there is a gateway.
	defaultTiming bool
	// filtered: the ports of the hosts have a source filter.
	filtered bool
	// hostGone: the host has nothing bound any more.
	hostGone bool
	// allGone: neither has any other, so any host that answers is a new owner.
	allGone bool
	// mayStay: the owner may remain the owner, so there may be no takeover.
	mayStay bool
	// many: there are a hundred addresses.
	many bool
	// group: there is a group of ten addresses.
	group bool
	// service: each host has a web server, which the peer checks, and the gap is that of a visitor.
	service bool

	// cause makes the failure happen.
	cause func(ctx context.Context, t *trial) (undo, error)
	// lineups say which peers are measured, and how often.
	lineups []lineup
}

// scenarios are in the order of the tables.
var scenarios = []scenario{
	{
		// The owner's daemon gets SIGTERM.
		name: plannedStop, watch: shortWatch, cause: stop,
		lineups: []lineup{often(standard), often(failingOver), some(overIPv6), often(fastestVRRP), often(defaultVRRP, consulLock{})},
	},
	{
		// A new process starts as soon as the owner's has ended. consul-vip gets SIGINT, as under systemd, and the others SIGTERM.
		name: agentRestart, watch: restartWatch, mayStay: true, cause: restart,
		lineups: []lineup{some(standard), once(failingOver), once(defaultVRRP, fastestVRRP, consulLock{})},
	},
	{
		// All processes of the owner's daemon get SIGKILL, except the script of "consul lock". No new one starts.
		name: processKilled, watch: longWatch, cause: kill,
		lineups: []lineup{often(standard), often(failingOver), oftenSlowly(defaultVRRP, fastestVRRP), slow(consulLock{})},
	},
	{
		// All cables of the owner are pulled, and its processes are killed.
		name: powerLoss, watch: shortWatch, hostGone: true, cause: killHost,
		lineups: []lineup{often(standard), often(fewMisses), often(quickCheck), often(failingOver), some(overIPv6), often(defaultVRRP, fastestVRRP), slow(consulLock{})},
	},
	{
		// The cable of the address is pulled.
		name: carrierLoss, watch: longWatch, cause: unplug,
		lineups: []lineup{some(standard), once(failingOver), once(fastestVRRP), slow(defaultVRRP, consulLock{})},
	},
	{
		// An unknown MAC announces the address once. The client believes it until it is corrected.
		name: foreignClaim, watch: shortWatch, mayStay: true, cause: claim,
		lineups: []lineup{some(standard), some(failingOver), once(defaultVRRP, fastestVRRP, consulLock{})},
	},
	{
		// Each host is a Consul server with one cable, and the owner is the leader. Consul has its default raft_multiplier of 5.
		name: leaderLoss, watch: shortWatch, hostGone: true, ofLeader: true, defaultTiming: true, cause: killHost,
		lineups: []lineup{often(failingOver), often(defaultVRRP, fastestVRRP), oftenSlowly(standard), slowly(keeping)},
	},
	{
		// The same with a raft_multiplier of 1, and without a gateway.
		name: leaderLoss + ", quick election", watch: shortWatch, hostGone: true, ofLeader: true, cause: killHost,
		lineups: []lineup{some(standard)},
	},
	{
		// All three servers are killed 5 s before the failure, and stay down.
		name: lossInOutage, watch: shortWatch, hostGone: true, cause: inOutage(killHost),
		lineups: []lineup{often(failingOver), often(defaultVRRP, fastestVRRP), oftenSlowly(standard), slow(keeping)},
	},
	{name: "planned stop while Consul is down", watch: shortWatch, cause: inOutage(stop), lineups: []lineup{some(failingOver)}},
	{
		// All three servers are killed, and started a minute later.
		name: minuteOutage, watch: shortWatch, mayStay: true, cause: stopConsul,
		lineups: []lineup{slow(standard), slow(keeping), slow(failingOver, defaultVRRP)},
	},
	{
		// All hosts and Consul's servers lose power, but not the gateway. The hosts return without Consul, and the time counts
		// from the start of their daemons. consul-vip has a data_dir.
		name: powerCut, watch: shortWatch, hostGone: true, allGone: true, cause: cutPower,
		lineups: []lineup{some(failingOver), once(defaultVRRP, fastestVRRP), slow(standard), slow(keeping)},
	},
	{
		// A TCP transfer fills each standby's port, which has 10 Mbit/s and a queue of 30 ms.
		name: busyPort, watch: shortWatch, hostGone: true, cause: killHostBesideTransfers,
		lineups: []lineup{often(standard), often(failingOver), often(defaultVRRP), often(fastestVRRP)},
	},
	{
		// The gateway answers after 120 ms.
		name: slowGateway, watch: shortWatch, hostGone: true, cause: killHostBesideSlowGateway,
		lineups: []lineup{some(standard), some(failingOver), once(defaultVRRP, fastestVRRP)},
	},
	{
		// Each host's port has 10 Mbit/s and a queue of 30 ms. For 5 s, datagrams for the address arrive at ten times that rate.
		name: flooded, watch: shortWatch, mayStay: true, cause: flood,
		lineups: []lineup{some(standard), some(failingOver), once(defaultVRRP), once(fastestVRRP)},
	},
	{
		// The switch passes no frame for 6 s and keeps the carrier. Consul is behind it too. The time counts from its return.
		name: switchStall, watch: restartWatch, mayStay: true, oneNetwork: true, cause: stallSwitch,
		lineups: []lineup{slowly(standard, defaultVRRP), slowly(failingOver, fastestVRRP)},
	},
	{
		// Each host's port passes ARP only from the host's own address and the virtual IP.
		name: filteredStop, watch: shortWatch, filtered: true, cause: stop,
		lineups: []lineup{some(standard), some(failingOver), some(defaultVRRP, fastestVRRP)},
	},
	{
		name: filteredKill, watch: longWatch, filtered: true, cause: kill,
		lineups: []lineup{some(standard), once(failingOver), slow(defaultVRRP, fastestVRRP)},
	},
	{
		name: filteredLoss, watch: shortWatch, filtered: true, hostGone: true, cause: killHost,
		lineups: []lineup{some(standard), some(failingOver), some(defaultVRRP, fastestVRRP)},
	},
	{
		// A firewall isolates the owner's Consul agent.
		name: "cut-off from Consul", watch: longWatch, cause: cutOff,
		lineups: []lineup{slow(standard), slow(consulLock{})},
	},
	{
		// The owner's session is destroyed through Consul's API.
		name: "session destroyed", watch: shortWatch, mayStay: true, cause: destroySession,
		lineups: []lineup{some(standard)},
	},
	{name: "group of 10, planned stop", watch: shortWatch, group: true, cause: stop, lineups: []lineup{some(standard)}},
	{name: "group of 10, power loss", watch: shortWatch, group: true, hostGone: true, cause: killHost, lineups: []lineup{some(standard)}},
	{name: "100 addresses, process killed", watch: longWatch, many: true, cause: kill, lineups: []lineup{once(standard)}},
	{name: "100 addresses, power loss", watch: shortWatch, many: true, hostGone: true, cause: killHost, lineups: []lineup{some(standard)}},
}

func (s scenario) String() string { return s.name }

// cluster returns how Consul runs.
func (s scenario) cluster() lab.ClusterConfig {
	switch {
	case s.defaultTiming:
		return lab.ClusterConfig{Gateway: true, RaftMultiplier: defaultRaftMultiplier}
	case s.ofLeader:
		return lab.ServersOnHosts.Cluster()
	}
	c := lab.Clients.Cluster()
	c.Hosts, c.ConsulNetwork = s.hosts, !s.oneNetwork
	return c
}
