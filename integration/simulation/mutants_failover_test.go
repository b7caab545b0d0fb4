package simulation

const failoverDir = "internal/agent/failover/"

var failoverMutations = []mutation{
	{
		"the holder of the lock overlooks a member that stands in",
		failoverDir + "clearance.go",
		"owner, served = c.readFrames(search.began, true)", "",
		"two owners", "TestHolderStallsInItsTakeover",
	},
	{
		"a bidder ignores a veto",
		failoverDir + "decide.go",
		"return objects &&", "return false && objects &&",
		"has brought up", "long outage for a standby",
	},
	{
		"of two owners both stay",
		failoverDir + "decide.go",
		"return cmp.Or(cmp.Compare(b.said.value, a.said.value), bytes.Compare(a.mac, b.mac)) < 0", "return cmp.Compare(0, 1) < 0",
		"two hosts answer|not one owner", "long outage and (owners|a split)",
	},
	{
		"a standby without Consul only checks the host",
		failoverDir + "standby.go",
		"	e.standby.noteLoss(Loss{From: owner.node, Heard: owner.mac != nil, Cause: Unanswered, Since: e.standby.vacancy.polledAt})\n	return 0", "	return interval",
		"is down", "long outage and owners",
	},
	{
		"an unfit owner ignores an offer",
		failoverDir + "owner.go",
		"		e.onOffer(ctx, s, from)\n", "",
		"is down", "long outage and owners",
	},
	{
		"an unfit owner with Consul ignores a standby without it",
		failoverDir + "outsider.go",
		"return !s.NeedsConsul &&", "return false &&",
		"is down", "TestOutsiderIsOwed",
	},
	{
		"an owner trusts the old result of a standby without Consul",
		failoverDir + "outsider.go",
		"return !s.NeedsConsul &&", "return true &&",
		"has taken the address", "TestOutsiderNeedsALocalCheck",
	},
	{
		"an unfit holder waits only a second for an outsider",
		failoverDir + "outsider.go",
		"time.Since(began) > turn", "time.Since(began) > min(turn, time.Second)",
		"the outsider does not serve|the address moves", "TestOutsider",
	},
}
