package simulation

// restartMutations are mistakes of a process that follows another.
var restartMutations = []mutation{
	{
		"a new process inherits the locks of other members",
		"lease/process_adopt.go",
		`if m.Session != "" && l.Session == m.Session {`, `if m.Session != "" && l.Session != "" {`,
		"which no recent fault explains", "^restart$|^killed and",
	},
	{
		"a new process continues no hold",
		"lease/waiter_inherit.go",
		"if continues(l, lock) {", "if !continues(l, lock) {",
		"moved because of a short fault", "^restart$",
	},
	{
		"a crash counts as a planned restart",
		"lease/process_adopt.go",
		"legacy.Planned || m.Restarts", "true",
		"the hooks of .* know that it has", "^killed and",
	},
	{
		"a process that keeps crashing keeps its session",
		"lease/process_adopt.go",
		"case len(adoptions) > maxCrashes:", "case false:",
		"keeps crashing", "^crash loop$",
	},
}
