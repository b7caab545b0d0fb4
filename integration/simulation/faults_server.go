package simulation

import (
	"time"

	"github.com/consul-vip/consul-vip/internal/testkit/availability"
)

// serverFaults are the deaths of hosts that are also Consul's servers.
var serverFaults = []kind{
	{name: "crash of the leader", weight: 4, shortest: 15 * sec, longest: 30 * sec, begin: crashOfLeader, cause: availability.DeadHost, sparesOwners: true,
		machine: true, server: true, late: true, exits: []int{exitLost}},
	{name: "crash without a quorum", weight: 3, shortest: 12 * sec, longest: 30 * sec, begin: crashOfQuorum, cause: availability.DeadHost, sparesOwners: true,
		machine: true, server: true, late: true, exits: []int{exitLost}},
}

// crashOfLeader has an election follow, which is too short for a hold deadline in most cases.
func crashOfLeader(c *cluster, f fault) func() {
	c.consul.KillLeader(time.Duration(1+f.rand().IntN(6)) * sec)
	return crashWithoutConsul(c, f)
}

func crashOfQuorum(c *cluster, f fault) func() {
	c.consul.StopServers(f.lasts)
	return crashWithoutConsul(c, f)
}

// crashWithoutConsul tells the judge of the outage.
func crashWithoutConsul(c *cluster, f fault) func() {
	c.judge.add(hit{fault: f.number, cause: availability.NoConsul})
	return crash(c, f)
}
