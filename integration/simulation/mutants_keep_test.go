package simulation

// keepMutations are mistakes of on_outage = "keep".
var keepMutations = []mutation{
	{
		"a keeper does not obey ready",
		"internal/agent/vip/keeper.go",
		"k.ready.watch(k.vip.handover, k.nonce)", `k.ready.watch(k.vip.handover, "")`,
		"does not give way", "long outage for",
	},
	{
		"a keeper sends released before it unbinds",
		"internal/agent/vip/keeper.go",
		"	v.election.beforeUnbind()\n", "	v.segment.sendGaveWay(k.nonce)\n	time.Sleep(time.Millisecond)\n	v.election.beforeUnbind()\n",
		"two hosts answer", "long outage for",
	},
	{
		"two keepers never meet",
		"internal/agent/vip/keeper.go",
		"	defer k.startSending(ctx, k.lastLock == nil && !k.adopted, k.announce)()\n", "",
		"has not one owner|although frames have arrived", "long outage and a split",
	},
	{
		"the keeper with the smaller MAC never yields",
		"internal/agent/vip/keeper.go",
		" && r.last.Sub(r.first) < rivalYields", "",
		"beside the member that has the lock|has not one owner|although frames have arrived", "long outage and a split",
	},
	{
		"a keeper yields to the answer of a switch",
		"internal/agent/vip/keeper.go",
		"return silent, false", "return silent, true",
		"the keeper has yielded to the switch", "TestSwitchAnswersForARivalThatHasLetGo",
	},
	{
		"a keeper serves without a witness",
		"internal/agent/fitness/standing.go",
		", t.in.Link.DeadEnd())", ")",
		"after a stall of the switch", "long outage and an event",
	},
	{
		"a keeper does not extend the lifetime",
		"internal/agent/vip/keeper.go",
		"k.binding.Put(binding.KeepPermit(k.lifetime()))", "(binding.Result{})",
		"in an outage", "long outage$",
	},
	{
		"a free lock is left to a keeper whose address does not answer",
		"lease/waiter.go",
		"hostDead || !w.lock.Delegate.OwnerServes(ctx, r)", "hostDead && ctx == nil",
		"is down", "TestNoWaitForADeadKeeper",
	},
	{
		"members do not leave a free lock to its keeper",
		"lease/waiter.go",
		"return min(max(ends, w.free.from+resumeTime), max(w.free.from, s.created)+outageGrace)", "return 0",
		"after an outage", "long outage$",
	},
}

// successorMutations are mistakes of a handover to a dead host.
var successorMutations = []mutation{
	{
		"a lock stays with a successor that is dead",
		"lease/maintainer.go",
		"if result.SuccessorSilent && result.clean()", "if false && result.clean()",
		"was dead when|a host that has just died", "successor dead|move|pause",
	},
	{
		"a lock is not taken back while the watch is late",
		"lease/ownedkey.go",
		"case !k.written.shownBy(v):", "case false:",
		"the dead host has the lock", "TestLockIsTakenBackWhileTheWatchIsLate",
	},
}
