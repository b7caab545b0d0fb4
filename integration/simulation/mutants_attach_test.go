package simulation

// attachMutations are mistakes in the turns that hosts take while a hook cannot attach an address.
var attachMutations = []mutation{
	{
		"the priority decides among the hosts that have given up",
		"lease/kv/rank.go",
		"		cmp.Compare(c.gaveUp, o.gaveUp),\n", "",
		"does not come to rest|is not attached", "hook cannot attach",
	},
	{
		"a host that has given up gets no second turn",
		"internal/agent/fitness/attach.go",
		"Kind: kv.UnattachedEarlier,", "Kind: kv.Unattached,",
		"take turns", "TestLasting/^release,cloud,group$/^provider@owner$",
	},
	{
		"preempt returns at once to a host that has given up",
		"internal/agent/fitness/turn.go",
		"	return u.past.warning\n", "	return nil\n",
		"does not come to rest", "hook cannot attach",
	},
}
