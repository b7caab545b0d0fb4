package simulation

const forgetsAtBoot = "a boot makes the saved state useless"

// restartMutations are mistakes of a process that follows another.
var restartMutations = []mutation{
	{
		"a new process ends holds that the previous one did not have",
		"internal/agent/restart.go",
		"return slices.Contains(s.Left, addr)", "return true",
		"could not adopt it.* did not go there|lost of .* after", "^restart$|^killed and",
	},
	{
		"a new process continues no hold",
		"lease/waiter_acquire.go",
		"if continues(l, &w.lock) {", "if !continues(l, &w.lock) {",
		"moved because of a short fault", "^restart$",
	},
	{
		"a crash counts as a planned restart",
		"lease/process_session.go",
		"inheritance.Planned || m.Restarts", "true",
		"the hooks of .* know that it has", "^killed and",
	},
	{
		"a process that keeps crashing keeps its session",
		"lease/kv/crashloop.go",
		"if len(adoptions) > crashLimit {", "if false {",
		"keeps crashing", "^crash loop$",
	},
	{
		"a process without Consul keeps no address of the previous one",
		"internal/agent/adopt.go",
		"l.MayKeep.Store(refused == nil)", "l.MayKeep.Store(false)",
		"at a restart in an outage", "^long outage and restarts$",
	},
	{
		forgetsAtBoot,
		"internal/agent/saved/state.go",
		"s.Boot = boot", "s.Node = `?`\n\t\ts.Boot = boot",
		"after a power cut", "^long outage after a power cut$",
	},
}
