package simulation

const stopsEarly = "an owner that may keep stops before its deadline if no witness answers"

// rareOptions are the options that a mistake needs, by its name, if only one cluster in hundreds has them.
var rareOptions = map[string]string{
	stopsEarly: "two hosts,no gateway,keep", forgetsAtBoot: "failover",
	keepsEvidence: "lost frames,firewalls",
}

// availabilityMutations are mistakes that cause no second owner. They only leave an address down.
var availabilityMutations = []mutation{
	{
		"a check says that it flaps after one failure",
		"internal/system/health/flaps.go",
		"flapThreshold = 6", "flapThreshold = 2",
		"says that it is flapping", "^service dies$",
	},
	{
		"an address leaves each host whose service its load overwhelms",
		"internal/agent/fitness/ownload.go",
		"return l.sentBack && l.warns", "return false",
		"does not come to rest", "TestAnOverloadedAddressRestsAfterOneRound",
	},
	{
		"the service of a pool never flaps",
		"internal/agent/discovery/flaps.go",
		"g.Flapping = all[addr].Flapping() || groups[g.Group]", "g.Flapping = false",
		"goes back to a service that wavers", "TestPreemptWaitsForAServiceThatWavers",
	},
	{
		"the watchdog counts a keeper's address as working",
		"internal/agent/vip/run.go",
		"	defer v.alive.Wait()\n", "	defer func() {\nif !v.Keeping() {\nv.alive.Wait()\n}\n}()\n",
		"counts as stuck", "long outage$",
	},
	{
		"a conflict in an outage ends the process, with the addresses that it keeps",
		"internal/agent/vip/run.go",
		"end.Outage = lock.Outage() || lock.Remaining() <= 0", "_ = lock",
		"although its owner may keep it|in an outage", "long outage and a fault of an address",
	},
	{
		stopsEarly,
		"internal/agent/vip/active.go",
		"	return outcome{}, confirmed\n", "if err := a.vip.fitness.Standing().CannotKeep; err != nil && a.ready.nonce != \"\" && a.lock.Outage() {\nreturn outcome{how: cannotKeep, err: err}, nil\n}\nreturn outcome{}, confirmed\n",
		"although its owner may keep it", "^(crash without a quorum|move|pause)$",
	},
}
