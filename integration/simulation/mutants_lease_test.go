package simulation

// leaseMutations are mistakes in lease and the packages below it.
var leaseMutations = []mutation{
	{
		"a process does not notice that it was paused",
		"lease/contact.go",
		"gap > LongestGap", "gap > 1000*LongestGap",
		"two hosts answer|ended with 5, which no recent fault explains", "pause|suspend|move",
	},
	{
		"a lock that is lost is not noticed",
		"lease/ownedkey.go",
		"case l.Session != k.session.id || l.Record.Session != k.session.id:", "case false:",
		"and its lock belongs to", "",
	},
	{
		"the previous owner is forgotten when the lock is acquired",
		"lease/waiter_acquire.go",
		"Previous: previous, Before: previous.MayAnswer(), Contested: w.contested,", "Previous: previous, Contested: w.contested,",
		"two hosts answer", "",
	},
	{
		"a victim ranks first again soon",
		"lease/contenders.go",
		"firstPenalty   = 10 * time.Second", "firstPenalty   = 2100 * time.Millisecond",
		"it is back too soon", "TestPreemptWaitsAfterASteal",
	},
	{
		"a contested address is taken at once",
		"lease/waiter.go",
		"return l.Record.Contested.Backoff()", "return 0",
		"after a stranger had it", "stranger|move|pause",
	},
	{
		"an owner that is not fit keeps the address",
		"lease/kv/decide.go",
		"case other && s.LessFit(name, node, to.Node):", "case false:",
		"belongs elsewhere|is down", "^service dies$",
	},
	{
		"a host does not say that it is not fit",
		"lease/contenders.go",
		"if l.unfit.given() {", "if false {",
		"says that it is fit", "service|move|pause",
	},
	{
		"an address stays although it is to be released where nobody is fit",
		"lease/maintainer_transfer.go",
		"if next.Reason == nil && terms.Unfit != nil && terms.UnfitIneligible && ", "if false && ",
		"nobody may have|which it must not have", "^service dies$",
	},
	{
		"a host takes an address for which it must not contend while it is not fit",
		"lease/lock.go",
		"if t.Ineligible == nil && t.UnfitIneligible && !t.Serving {", "if false {",
		"contends for", "^service dies$",
	},
	{
		"a group that is apart stays so",
		"lease/kv/gather.go",
		"case home >= 0:", "case false:",
		"a group is apart", "group changed|move|pause",
	},
	{
		"the pin of an address does not concern its group",
		"lease/kv/state.go",
		"	s.findGroupPins()\n", "",
		"belongs elsewhere|a group is apart", "move|drain|pause",
	},
}
